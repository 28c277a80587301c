#ifndef PENSTOCK_WORKER_DAEMON_RUN_FILES_H_
#define PENSTOCK_WORKER_DAEMON_RUN_FILES_H_

#include <sys/types.h>
#include <time.h>

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "worker/daemon/run_directory.h"

namespace penstock {

// The files of one run of a command: what its task is; its payload, if it wants that in a file; its checkpoint; and the
// tasks that it enqueues. They are in a RunDirectory. Not thread-safe.
class RunFiles {
 public:
  static constexpr char kCheckpointName[] = "checkpoint";
  static constexpr char kTasksName[] = "enqueue";

  // Makes the folder, the files that say what was saved and what the task is, and an empty one for tasks. Once.
  absl::Status Make(std::string_view checkpoint, std::string_view task);
  absl::Status WritePayload(std::string_view payload);

  const std::string& folder() const { return directory_.path(); }
  std::string task_path() const { return folder() + "/task.json"; }
  std::string payload_path() const { return folder() + "/payload"; }
  std::string checkpoint_path() const { return folder() + "/" + kCheckpointName; }
  std::string tasks_path() const { return folder() + "/" + kTasksName; }

  // What the command wrote into the checkpoint's file since this was asked last. Unless the write is known to be
  // `complete`, the file must be unchanged since the previous call. `was_written` is called after the read, and
  // discards it by returning true.
  std::optional<std::string> NewCheckpoint(bool complete, const std::function<bool()>& was_written);
  // What it wrote into the file of tasks. ResourceExhausted: more than a completion can take.
  absl::StatusOr<std::string> Tasks() const;

 private:
  // What tells one state of a file from another.
  struct Stamp {
    ino_t file = 0;
    off_t size = 0;
    timespec changed = {};
    friend bool operator==(const Stamp& a, const Stamp& b) {
      return a.file == b.file && a.size == b.size && a.changed.tv_sec == b.changed.tv_sec &&
             a.changed.tv_nsec == b.changed.tv_nsec;
    }
  };
  Stamp StampOfCheckpoint() const;

  RunDirectory directory_;
  std::string checkpoint_;  // as it was handed in, or seen last
  Stamp read_;              // of that
  Stamp looked_;            // at the last look
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_RUN_FILES_H_
