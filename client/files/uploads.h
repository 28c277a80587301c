#ifndef PENSTOCK_CLIENT_FILES_UPLOADS_H_
#define PENSTOCK_CLIENT_FILES_UPLOADS_H_

// Uploads the input files of tasks before they are enqueued.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <future>
#include <span>
#include <string>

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

// Whether the task or a step of its graph has files.
bool HasFiles(const NewTask& task);

// The error of an asynchronous enqueue that would have to block for an upload.
absl::Status AsyncUploadError();

// FillTaskSpec with placeholders for the files to upload. It also checks that they can be read.
absl::Status FillSpecBeforeUpload(NewTask task, v1::TaskSpec* spec);

// Whether an enqueue that has failed with this status may have stored its tasks.
bool IsOutcomeUnknown(const absl::Status& status);

// The uploads of one call, whose tasks are numbered from 0 in the order in which they are added. Sources are read in
// that order on the caller's thread. Several small files are in flight at once.
class Uploads {
 public:
  explicit Uploads(Client& client, absl::Duration keep_for = absl::Hours(1)) : client_(client), keep_for_(keep_for) {}

  // Replaces the tasks' sources with Files. It uploads nothing if a task with files is invalid, and aborts what it has
  // uploaded for these tasks if it fails.
  absl::Status Add(std::span<NewTask> tasks);
  absl::Status Add(NewTask& task) { return Add({&task, 1}); }

  // Add in two steps, for valid tasks. Start reads the sources, and returns their size. It does nothing once failed().
  uint64_t Start(const NewTask& task);
  // Call it for the started tasks in order, until it fails.
  absl::Status Finish(NewTask& task);
  // Whether Finish is known to fail for one of the started tasks.
  bool failed() const { return failed_; }

  // Aborts the uploads of this task and the later ones. It gives up at the first error, since they expire anyway.
  void AbortFrom(size_t task);
  // Aborts all uploads if the enqueue has definitely failed.
  void AbortIfRejected(const absl::Status& enqueued);

 private:
  struct Entry {
    size_t task = 0;
    std::string queue = {};
    std::string name = {};
    std::future<absl::StatusOr<File>> in_flight = {};
    absl::StatusOr<File> file = absl::UnknownError("the upload has not ended");
  };

  // Returns the size of the file.
  absl::StatusOr<uint64_t> Send(const FileSource& source, Entry* entry);
  // Waits for the first `count` entries.
  void Await(size_t count);

  Client& client_;
  const absl::Duration keep_for_;
  size_t started_tasks_ = 0;
  size_t finished_tasks_ = 0;
  std::deque<Entry> entries_;
  size_t awaited_entries_ = 0;
  size_t finished_entries_ = 0;
  bool failed_ = false;
};

}  // namespace penstock::file_transfer

#endif  // PENSTOCK_CLIENT_FILES_UPLOADS_H_
