#ifndef PENSTOCK_WORKER_DAEMON_RUN_DIRECTORY_H_
#define PENSTOCK_WORKER_DAEMON_RUN_DIRECTORY_H_

#include <string>

#include "absl/status/status.h"

namespace penstock {

// TMPDIR, or /tmp.
std::string TemporaryDirectory();
// Where task files go: TemporaryDirectory(), unless that is in memory and /var/tmp is a writable directory on a disk.
std::string TaskFileDirectory();
bool IsInMemory(const std::string& directory);

// A private directory of one run. The destructor removes it, or RemoveLeftRunFolders does if the worker was killed: it
// is locked as long as its owner lives.
class RunDirectory {
 public:
  RunDirectory() = default;
  ~RunDirectory();
  RunDirectory(const RunDirectory&) = delete;
  RunDirectory& operator=(const RunDirectory&) = delete;

  absl::Status Create(const std::string& parent);
  // Empty until it is created.
  const std::string& path() const { return path_; }

 private:
  std::string path_;
  int lock_ = -1;
};

// Removes the directories of this user's workers that were killed, and returns their number.
int RemoveLeftRunFolders();

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_RUN_DIRECTORY_H_
