#include "broker/storage/disk/data_dir.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <optional>
#include <string_view>

#include "broker/storage/disk/storage_files.h"
#include "common/placement.h"
#include "common/random.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr std::string_view kFormatFile = "FORMAT";
constexpr std::string_view kNewFormatFile = "FORMAT.new";
constexpr std::string_view kLostAndFound = "lost+found";
constexpr std::string_view kLockFile = "LOCK.penstock";

absl::Status ErrnoError(int error, std::string_view what) {
  const std::string text = fmt::format("{}: {}", what, std::strerror(error));
  switch (error) {
    case EACCES:
    case EPERM:
    case EROFS:
      return absl::PermissionDeniedError(fmt::format("{}; use a directory that the broker's user can write to", text));
    case ENOTDIR:
    case ENAMETOOLONG:
    case ELOOP:
      return absl::InvalidArgumentError(text);
    case EIO:
      return absl::InternalError(text);
    case ENOSPC:
    case EDQUOT:
      return absl::ResourceExhaustedError(fmt::format("{}; free some space and start again", text));
    default:
      return absl::UnavailableError(text);
  }
}

std::string Join(const std::string& folder, std::string_view name) { return fmt::format("{}/{}", folder, name); }

absl::Status WriteSynced(int fd, std::string_view text, const std::string& path) {
  while (!text.empty()) {
    const ssize_t written = write(fd, text.data(), text.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return ErrnoError(errno, fmt::format("cannot write {}", path));
    text.remove_prefix(static_cast<size_t>(written));
  }
  return fsync(fd) == 0 ? absl::OkStatus() : ErrnoError(errno, fmt::format("cannot sync {}", path));
}

absl::Status MakeFolder(const std::string& path) {
  struct stat found;
  if (stat(path.c_str(), &found) == 0) {
    if (!S_ISDIR(found.st_mode)) return absl::InvalidArgumentError(fmt::format("{} is a file, not a directory", path));
    return absl::OkStatus();
  }
  if (errno != ENOENT) return ErrnoError(errno, fmt::format("cannot use {} as the data directory", path));
  std::error_code error;
  const std::filesystem::path parent = std::filesystem::absolute(path, error).parent_path();
  if (!error) std::filesystem::create_directories(parent, error);
  if (error) return ErrnoError(error.value(), fmt::format("cannot create directory {}", parent.string()));
  if (mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) {
    return ErrnoError(errno, fmt::format("cannot create directory {}", path));
  }
  return SyncFolder(parent.string());
}

// Refuses a folder with somebody else's files in it: a wrong path in the configuration must not be mixed with our data.
absl::Status CheckOurs(const std::string& path) {
  std::error_code error;
  std::optional<std::string> foreign;
  for (std::filesystem::directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
    const std::string name = it->path().filename().string();
    if (name == kFormatFile) return absl::OkStatus();
    // What a start that was cut short leaves behind, and what a fresh file system contains.
    if (name == kLockFile || name == kNewFormatFile || name == kLostAndFound) continue;
    foreign = name;
  }
  if (error) return ErrnoError(error.value(), fmt::format("cannot list directory {}", path));
  if (!foreign) return absl::OkStatus();
  return absl::FailedPreconditionError(fmt::format(
      "{} is not a Penstock data directory: it contains {} and has no FORMAT file; use an empty or new directory", path,
      *foreign));
}

absl::Status InUse(const std::string& path, int lock_fd) {
  char pid[16] = {};
  const bool known = pread(lock_fd, pid, sizeof(pid) - 1, 0) > 0;
  return absl::AlreadyExistsError(fmt::format(
      "another broker or inspection tool (pid {}) is using data directory {}; stop it, or use another directory",
      known ? pid : "unknown", path));
}

// The lock's file descriptor. `shared`: of somebody who only looks, beside others who do; -1 if no broker has ever
// locked the folder.
absl::StatusOr<int> Lock(const std::string& path, bool shared) {
  const std::string file = Join(path, kLockFile);
  const int fd = open(file.c_str(), (shared ? O_RDONLY : O_RDWR | O_CREAT) | O_CLOEXEC, 0600);
  if (fd < 0 && shared && errno == ENOENT) return -1;
  if (fd < 0) {
    return ErrnoError(
        errno, shared ? fmt::format("cannot read {}", file) : fmt::format("cannot write to data directory {}", path));
  }
  absl::Status status;
  if (flock(fd, (shared ? LOCK_SH : LOCK_EX) | LOCK_NB) != 0) {
    status = errno == EWOULDBLOCK ? InUse(path, fd) : ErrnoError(errno, fmt::format("cannot lock {}", file));
  } else if (!shared) {
    status = ftruncate(fd, 0) == 0 ? WriteSynced(fd, std::to_string(getpid()), file) : ErrnoError(errno, file);
  }
  if (status.ok()) return fd;
  close(fd);
  return status;
}

// The root of a fresh file system counts as empty.
absl::Status CheckEmptyDirectory(const std::string& path) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
    if (it->path().filename() == kLostAndFound) continue;
    return absl::FailedPreconditionError(fmt::format("{} already exists and is not empty; use a new directory", path));
  }
  return error ? ErrnoError(error.value(), fmt::format("cannot list directory {}", path)) : absl::OkStatus();
}

std::string WithoutSlash(std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  return path;
}

}  // namespace

absl::StatusOr<std::unique_ptr<DataDir>> DataDir::Open(const std::string& given_path) {
  if (given_path.empty()) return absl::InvalidArgumentError("the data directory's path is empty");
  const std::string path = WithoutSlash(given_path);
  RETURN_IF_ERROR(MakeFolder(path));
  RETURN_IF_ERROR(CheckOurs(path));
  ASSIGN_OR_RETURN(const int lock_fd, Lock(path, /*shared=*/false));
  std::unique_ptr<DataDir> dir(new DataDir(path, lock_fd));
  ASSIGN_OR_RETURN(const bool exists, FileExists(Join(path, kFormatFile)));
  if (exists) {
    RETURN_IF_ERROR(dir->ReadFormat());
  } else {
    dir->instance_ = RandomHexId();
  }
  // From the first write on an older broker would misread the folder.
  if (dir->min_reader_ < kDataFormat) RETURN_IF_ERROR(dir->WriteFormat());
  return dir;
}

absl::StatusOr<std::unique_ptr<DataDir>> DataDir::OpenReadOnly(const std::string& given_path, bool damaged_too) {
  const std::string path = WithoutSlash(given_path);
  if (access(Join(path, kFormatFile).c_str(), F_OK) != 0) {
    if (errno != ENOENT && errno != ENOTDIR)
      return ErrnoError(errno, fmt::format("cannot read data directory {}", path));
    return absl::FailedPreconditionError(
        fmt::format("{} is not a Penstock data directory: it has no FORMAT file", given_path));
  }
  ASSIGN_OR_RETURN(const int lock_fd, Lock(path, /*shared=*/true));
  std::unique_ptr<DataDir> dir(new DataDir(path, lock_fd));
  const absl::Status read = dir->ReadFormat();
  if (!read.ok() && !(damaged_too && absl::IsDataLoss(read))) return read;
  return dir;
}

absl::Status DataDir::FillNew(const std::string& given_path, const std::string& instance,
                              absl::FunctionRef<absl::Status(DataDir&)> fill) {
  if (given_path.empty()) return absl::InvalidArgumentError("the new data directory's path is empty");
  const std::string path = WithoutSlash(given_path);
  std::error_code error;
  const bool existed = std::filesystem::exists(path, error);
  RETURN_IF_ERROR(MakeFolder(path));
  RETURN_IF_ERROR(CheckEmptyDirectory(path));
  // A volume's mount point often belongs to root, and then keeps its mode, as it does in Open.
  if (chmod(path.c_str(), 0700) != 0 && errno != EPERM)
    return ErrnoError(errno, fmt::format("cannot restrict the permissions of directory {}", path));
  ASSIGN_OR_RETURN(const int lock_fd, Lock(path, /*shared=*/false));
  DataDir dir(path, lock_fd);
  dir.instance_ = instance.empty() ? RandomHexId() : instance;
  dir.format_ = kDataFormat;
  absl::Status status = fill(dir);
  if (status.ok()) status = dir.WriteFormat();
  if (status.ok()) return status;
  for (const auto& entry : std::filesystem::directory_iterator(path, error)) {
    if (entry.path().filename() != kLostAndFound) std::filesystem::remove_all(entry.path(), error);
  }
  if (!existed) std::filesystem::remove(path, error);
  return status;
}

DataDir::~DataDir() {
  if (lock_fd_ >= 0) close(lock_fd_);
}

absl::Status DataDir::ReadFormat() {
  const std::string file = Join(path_, kFormatFile);
  ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(file));
  const Fields fields = ParseFields(text);
  const uint64_t format = NumberOf(fields, "format");
  const uint64_t min_reader = NumberOf(fields, "min_reader");
  const std::string instance = TextOf(fields, "instance");
  if (format == 0 || min_reader == 0 || instance.empty()) {
    return absl::DataLossError(fmt::format("{} is corrupt. {}", file, kDamageAdvice));
  }
  if (min_reader > kDataFormat) {
    return absl::FailedPreconditionError(
        fmt::format("{} was written by a newer version of Penstock: it requires storage format {}, but this version "
                    "reads format {}",
                    path_, min_reader, kDataFormat));
  }
  if (format < kOldestReadableFormat) {
    return absl::FailedPreconditionError(fmt::format(
        "{} has storage format {}, but this version reads formats {} to {}; open it with Penstock 0.1.0 first", path_,
        format, kOldestReadableFormat, kDataFormat));
  }
  format_ = format;
  min_reader_ = min_reader;
  instance_ = instance;
  for (const auto& [key, value] : fields) {
    if (key != "format" && key != "min_reader" && key != "instance") other_lines_ += fmt::format("{}={}\n", key, value);
  }
  return absl::OkStatus();
}

absl::Status DataDir::WriteFormat() {
  const std::string file = Join(path_, kFormatFile);
  const std::string new_file = Join(path_, kNewFormatFile);
  const int fd = open(new_file.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (fd < 0) return ErrnoError(errno, fmt::format("cannot write {}", new_file));
  const uint64_t format = std::max(format_, kDataFormat);
  const absl::Status written = WriteSynced(
      fd, fmt::format("format={}\nmin_reader={}\ninstance={}\n{}", format, kDataFormat, instance_, other_lines_),
      new_file);
  close(fd);
  RETURN_IF_ERROR(written);
  if (rename(new_file.c_str(), file.c_str()) != 0) return ErrnoError(errno, fmt::format("cannot write {}", file));
  format_ = format;
  min_reader_ = kDataFormat;
  return SyncFolder(path_);
}

absl::StatusOr<DiskSpace> GetDiskSpace(const std::string& path) {
  struct statvfs info;
  if (statvfs(path.c_str(), &info) != 0) {
    return ErrnoError(errno, fmt::format("cannot determine the free space of {}", path));
  }
  return DiskSpace{.free = uint64_t{info.f_bavail} * info.f_frsize, .total = uint64_t{info.f_blocks} * info.f_frsize};
}

std::string FolderOfPartition(const std::string& data_dir, size_t partition) {
  return partition == 0 ? data_dir : fmt::format("{}/partitions/{}", WithoutSlash(data_dir), partition);
}

std::vector<size_t> PartitionsIn(const std::string& data_dir) {
  std::vector<size_t> partitions;
  for (size_t partition = 1; partition < Placement::kPartitionsMax; ++partition) {
    std::error_code error;
    if (std::filesystem::exists(FolderOfPartition(data_dir, partition), error)) partitions.push_back(partition);
  }
  return partitions;
}

}  // namespace penstock::broker
