#include "client/spool/files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <string>
#include <system_error>
#include <utility>

#include "common/clock.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::spool {
namespace {

absl::Status SyncAndClose(int fd, const Path& path) {
  absl::Status status;
  if (fsync(fd) != 0) status = FileError(errno, "sync", path);
  if (close(fd) != 0) status.Update(FileError(errno, "close", path));
  return status;
}

}  // namespace

absl::Status FileError(int error, std::string_view action, const Path& path) {
  const std::string message =
      fmt::format("cannot {} {}: {}", action, path.string(), std::generic_category().message(error));
  const bool full = error == ENOSPC || error == EDQUOT || error == EFBIG;
  return full ? absl::ResourceExhaustedError(message + "; free some space") : absl::FailedPreconditionError(message);
}

absl::Status CreateDirectories(const Path& path) {
  if (!path.has_relative_path() || ::access(path.c_str(), F_OK) == 0) return absl::OkStatus();
  RETURN_IF_ERROR(CreateDirectories(path.parent_path()));
  if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) return FileError(errno, "create", path);
  return SyncDirectory(path.parent_path());
}

absl::Status SyncDirectory(const Path& path) {
  const int fd = open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  return fd < 0 ? FileError(errno, "open", path) : SyncAndClose(fd, path);
}

absl::StatusOr<std::vector<FileName>> ListFiles(const Path& directory, size_t limit) {
  std::vector<FileName> files;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    if (auto name = FileName::Parse(entry->path().filename().native())) files.push_back(*std::move(name));
    if (files.size() == limit) break;
  }
  if (error && error.value() != ENOENT) return FileError(error.value(), "list", directory);
  return files;
}

absl::StatusOr<SpoolStatus> ReadStatus(const Path& root) {
  ASSIGN_OR_RETURN(const std::vector<FileName> pending, ListFiles(root));
  ASSIGN_OR_RETURN(const std::vector<FileName> failed, ListFiles(root / kFailedDirectory));
  SpoolStatus status{.pending = pending.size(), .failed = failed.size()};
  for (const FileName& file : pending) status.pending_bytes += file.charged_bytes();
  return status;
}

absl::Status WriteAndSync(const Path& path, std::string_view data) {
  const int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
  if (fd < 0) return FileError(errno, "create", path);
  absl::Status status;
  while (status.ok() && !data.empty()) {
    const ssize_t written = write(fd, data.data(), data.size());
    if (written >= 0) {
      data.remove_prefix(static_cast<size_t>(written));
    } else if (errno != EINTR) {
      status = FileError(errno, "write", path);
    }
  }
  status.Update(SyncAndClose(fd, path));
  return status;
}

absl::Status RemoveFile(const Path& path) {
  return unlink(path.c_str()) == 0 || errno == ENOENT ? absl::OkStatus() : FileError(errno, "remove", path);
}

absl::StatusOr<std::optional<absl::Duration>> FileAge(const Path& path) {
  std::optional<absl::Duration> age;
  struct stat info = {};
  if (lstat(path.c_str(), &info) == 0) {
    age = WallNow() - absl::TimeFromTimespec(info.st_mtim);
  } else if (errno != ENOENT) {
    return FileError(errno, "inspect", path);
  }
  return age;
}

}  // namespace penstock::spool
