#ifndef PENSTOCK_CLIENT_FILES_UPLOADS_H_
#define PENSTOCK_CLIENT_FILES_UPLOADS_H_

// Uploads the input files of tasks before they are enqueued.

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "client/client.h"
#include "penstock/v1/task.pb.h"

namespace penstock::file_transfer {

inline bool NeedsUpload(const NewTask& task) {
  for (const auto& entry : task.options.files) {
    if (entry.second.file() == nullptr) return true;
  }
  return false;
}

// FillTaskSpec with placeholders for the files to upload. It also checks that they can be read.
absl::Status FillSpecBeforeUpload(NewTask task, v1::TaskSpec* spec);

// Whether an enqueue that has failed with this status may have stored its tasks.
bool IsOutcomeUnknown(const absl::Status& status);

// The uploads of one call, whose tasks are numbered from 0 in the order in which they are added.
class Uploads {
 public:
  explicit Uploads(Client& client, absl::Duration keep_for = absl::Hours(1)) : client_(client), keep_for_(keep_for) {}

  // Replaces the tasks' sources with Files. It uploads nothing if a task with files is invalid, and aborts what it has
  // uploaded for these tasks if it fails.
  absl::Status Add(std::span<NewTask> tasks);
  absl::Status Add(NewTask& task) { return Add({&task, 1}); }

  // Aborts the uploads of this task and the later ones. It gives up at the first error, since they expire anyway.
  void AbortFrom(size_t task);
  // Aborts all uploads if the enqueue has definitely failed.
  void AbortIfRejected(const absl::Status& enqueued);

 private:
  struct Uploaded {
    size_t task = 0;
    std::string queue;
    File file;
  };

  absl::Status UploadFilesOf(NewTask& task, size_t number);

  Client& client_;
  const absl::Duration keep_for_;
  size_t tasks_ = 0;
  std::vector<Uploaded> uploaded_;
};

}  // namespace penstock::file_transfer

#endif  // PENSTOCK_CLIENT_FILES_UPLOADS_H_
