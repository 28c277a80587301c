#include "worker/daemon/run_directory.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>
#include <utility>

namespace penstock {
namespace {

// Not "penstock-run-", as in 0.1: that did not lock its folders, and would lose those that it uses.
constexpr char kFolderPrefix[] = "penstock-task-";
constexpr char kDiskDirectory[] = "/var/tmp";

enum class Lock {
  kOurs,
  kTaken,  // by its owner, or removed by who had it before
  kNone,   // another user's, or on a file system that cannot lock: nobody removes it but its owner
};

// Opens a folder of this user's and locks it. Programs do not inherit the descriptor, so that the lock ends with the
// worker. `fd`: -1 if it cannot be opened.
Lock LockFolder(const std::string& path, int* fd) {
  *fd = open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  struct stat opened, named;
  if (*fd < 0) return errno == ENOENT ? Lock::kTaken : Lock::kNone;
  if (fstat(*fd, &opened) != 0 || opened.st_uid != geteuid()) return Lock::kNone;
  if (flock(*fd, LOCK_EX | LOCK_NB) != 0) return errno == EWOULDBLOCK ? Lock::kTaken : Lock::kNone;
  const bool there = stat(path.c_str(), &named) == 0 && named.st_ino == opened.st_ino;
  return there ? Lock::kOurs : Lock::kTaken;
}

void CloseFolder(int fd) {
  if (fd >= 0) close(fd);
}

// Follows no symbolic link.
bool RemoveTree(const std::filesystem::path& root) {
  namespace fs = std::filesystem;
  std::error_code error;
  fs::remove_all(root, error);
  if (!error) return true;
  // A program may leave read-only directories, for example from an archive.
  for (fs::recursive_directory_iterator entry(root, error), end; !error && entry != end; entry.increment(error)) {
    if (fs::is_directory(entry->symlink_status(error))) fs::permissions(entry->path(), fs::perms::owner_all, error);
  }
  fs::remove_all(root, error);
  return !error;
}

int RemoveLeftFoldersIn(const std::string& parent) {
  int removed = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(parent, error), end; !error && entry != end; entry.increment(error)) {
    if (!entry->path().filename().string().starts_with(kFolderPrefix)) continue;
    int lock;
    if (LockFolder(entry->path().string(), &lock) == Lock::kOurs && RemoveTree(entry->path())) ++removed;
    CloseFolder(lock);
  }
  return removed;
}

}  // namespace

std::string TemporaryDirectory() {
  const char* const folder = getenv("TMPDIR");
  return folder != nullptr && *folder != 0 ? folder : "/tmp";
}

std::string TaskFileDirectory() {
  std::string temporary = TemporaryDirectory();
  if (IsInMemory(temporary) && !IsInMemory(kDiskDirectory) && access(kDiskDirectory, W_OK | X_OK) == 0) {
    return kDiskDirectory;
  }
  return temporary;
}

bool IsInMemory(const std::string& directory) {
  struct statfs system = {};
  return statfs(directory.c_str(), &system) == 0 && (system.f_type == TMPFS_MAGIC || system.f_type == RAMFS_MAGIC);
}

RunDirectory::~RunDirectory() {
  if (path_.empty()) return;
  RemoveTree(path_);  // what remains is left for the next worker
  CloseFolder(lock_);
}

absl::Status RunDirectory::Create(const std::string& parent) {
  while (path_.empty()) {
    std::string path = parent + "/" + kFolderPrefix + "XXXXXX";
    if (mkdtemp(path.data()) == nullptr) return absl::ErrnoToStatus(errno, "cannot create the directory " + path);
    // A worker that starts in this moment may have taken it for one that was left: then it removes it.
    if (LockFolder(path, &lock_) != Lock::kTaken) {
      path_ = std::move(path);
    } else {
      CloseFolder(lock_);
    }
  }
  return absl::OkStatus();
}

int RemoveLeftRunFolders() {
  const std::string temporary = TemporaryDirectory(), files = TaskFileDirectory();
  return RemoveLeftFoldersIn(temporary) + (files == temporary ? 0 : RemoveLeftFoldersIn(files));
}

}  // namespace penstock
