#ifndef PENSTOCK_WORKER_DAEMON_FILE_DIRECTORIES_H_
#define PENSTOCK_WORKER_DAEMON_FILE_DIRECTORIES_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/files/file.h"
#include "worker/daemon/run_directory.h"
#include "worker/task_context.h"

namespace penstock {

// The input and output directories of one run of a program or plug-in. Outcome::FromStatus rejects the task for an
// error that a retry would repeat, and retries it for any other. Not thread-safe.
class FileDirectories {
 public:
  explicit FileDirectories(TaskContext& context) : context_(context) {}

  // Creates both directories, empty. To save a third one, they go into `shared` if that is in the right place. It is
  // the path of a RunDirectory in TemporaryDirectory(), or empty.
  absl::Status Create(const std::string& shared = {});
  const std::string& input() const { return input_; }
  const std::string& output() const { return output_; }

  // Downloads one of the task's inputs into the input directory, and returns its path.
  absl::StatusOr<std::string> Download(const File& file);
  // Downloads all inputs, several at once.
  absl::Status DownloadAll();
  // Attaches the files in the output directory, which nothing may write to any more. Checks all entries first.
  absl::Status AttachOutputs();

 private:
  TaskContext& context_;
  RunDirectory own_;
  std::string input_;
  std::string output_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_FILE_DIRECTORIES_H_
