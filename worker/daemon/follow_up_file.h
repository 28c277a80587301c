#ifndef PENSTOCK_WORKER_DAEMON_FOLLOW_UP_FILE_H_
#define PENSTOCK_WORKER_DAEMON_FOLLOW_UP_FILE_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "worker/daemon/run_files.h"
#include "worker/task_context.h"

namespace penstock {

// Turns the objects of a program's PENSTOCK_ENQUEUE_FILE into follow-up tasks, in step with its checkpoints.
class FollowUpFile {
 public:
  FollowUpFile(const RunFiles& files, TaskContext& context) : files_(files), context_(context) {}

  // Saves the checkpoint with the objects in the first `size` bytes of the file. Keeps the previous checkpoint if the
  // size is unknown, or if those bytes are not complete and valid objects. Logs the first such case.
  absl::Status SaveCheckpoint(std::string checkpoint, std::optional<size_t> size);
  // Adds the remaining objects, once the program has succeeded.
  absl::Status EnqueueRest();

 private:
  absl::Status EnqueueUpTo(size_t size);
  absl::Status Skip(std::string_view reason);

  const RunFiles& files_;
  TaskContext& context_;
  std::string enqueued_;  // the start of the file
  bool has_skipped_ = false;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_FOLLOW_UP_FILE_H_
