#include "client/files/local.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "common/random.h"
#include "common/status.h"

namespace penstock::file_transfer {
namespace {

absl::Status CannotRead(const std::string& path, int number) {
  return absl::ErrnoToStatus(number, "cannot read " + path);
}

absl::Status CannotWrite(const std::string& path, int number) {
  return absl::ErrnoToStatus(number, "cannot write " + path);
}

// Closes `fd`. Errors name `path`.
absl::Status WriteAndClose(int fd, const std::string& path, absl::FunctionRef<absl::Status(const FileSink&)> download) {
  if (fd < 0) return CannotWrite(path, errno);
  absl::Cleanup close_file = [fd] { close(fd); };
  RETURN_IF_ERROR(download([&](std::string_view data) {
    while (!data.empty()) {
      const ssize_t written = write(fd, data.data(), data.size());
      if (written < 0 && errno != EINTR) return CannotWrite(path, errno);
      if (written > 0) data.remove_prefix(static_cast<size_t>(written));
    }
    return absl::OkStatus();
  }));
  std::move(close_file).Cancel();
  return close(fd) == 0 ? absl::OkStatus() : CannotWrite(path, errno);
}

}  // namespace

absl::Status CheckReadable(const FileSource& source) {
  if (source.reader() != nullptr && !source.reader()->read)
    return absl::InvalidArgumentError("the file's reader is empty");
  const std::string* const path = source.path();
  if (path == nullptr) return absl::OkStatus();
  struct stat info = {};
  if (stat(path->c_str(), &info) != 0 || faccessat(AT_FDCWD, path->c_str(), R_OK, AT_EACCESS) != 0) {
    return CannotRead(*path, errno);
  }
  return S_ISDIR(info.st_mode) ? CannotRead(*path, EISDIR) : absl::OkStatus();
}

SourceReader::~SourceReader() {
  if (fd_ >= 0) close(fd_);
}

absl::Status SourceReader::Open() {
  RETURN_IF_ERROR(CheckReadable(source_));
  if (const std::string* const bytes = source_.bytes()) size_hint_ = bytes->size();
  if (const FileSource::Stream* const stream = source_.reader()) {
    if (stream->used.exchange(true)) {
      return absl::FailedPreconditionError(
          "an earlier upload has used the file's reader; create a new source, or pass on the stored File");
    }
    size_hint_ = stream->expected_size;
  }
  const std::string* const path = source_.path();
  if (path == nullptr) return absl::OkStatus();
  fd_ = open(path->c_str(), O_RDONLY | O_CLOEXEC);
  if (fd_ < 0 || fstat(fd_, &opened_) != 0) return CannotRead(*path, errno);
  if (S_ISREG(opened_.st_mode)) size_hint_ = static_cast<uint64_t>(opened_.st_size);
  return absl::OkStatus();
}

absl::Status SourceReader::CheckUnchanged() const {
  if (!S_ISREG(opened_.st_mode)) return absl::OkStatus();
  struct stat now = {};
  if (fstat(fd_, &now) != 0) return CannotRead(*source_.path(), errno);
  if (now.st_size == opened_.st_size && now.st_mtim.tv_sec == opened_.st_mtim.tv_sec &&
      now.st_mtim.tv_nsec == opened_.st_mtim.tv_nsec) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(*source_.path() + " changed while it was read; finish writing it first");
}

absl::Status SourceReader::Read(size_t size, std::string* data) {
  data->resize(size);
  size_t filled = 0;
  while (filled < size) {
    ASSIGN_OR_RETURN(const size_t count, ReadSome(data->data() + filled, size - filled));
    if (count == 0) break;
    if (count > size - filled) return absl::InvalidArgumentError("the file's reader returned more bytes than fit");
    filled += count;
  }
  data->resize(filled);
  return absl::OkStatus();
}

absl::StatusOr<size_t> SourceReader::ReadSome(char* buffer, size_t size) {
  if (const FileSource::Stream* const stream = source_.reader()) return stream->read(buffer, size);
  if (const std::string* const path = source_.path()) {
    while (true) {
      const ssize_t count = read(fd_, buffer, size);
      if (count == 0) {
        RETURN_IF_ERROR(CheckUnchanged());
      }
      if (count >= 0) return static_cast<size_t>(count);
      if (errno != EINTR) return CannotRead(*path, errno);
    }
  }
  const std::string* const bytes = source_.bytes();
  const size_t count = bytes == nullptr ? 0 : bytes->copy(buffer, size, position_);
  position_ += count;
  return count;
}

absl::Status WriteToPath(const std::string& path, absl::FunctionRef<absl::Status(const FileSink&)> download) {
  struct stat info = {};
  const bool exists = stat(path.c_str(), &info) == 0;
  // A link such as /dev/stdout may lead to a file that has no path.
  std::error_code pathless;
  const std::string target = exists ? std::filesystem::canonical(path, pathless).string() : path;
  if (exists && (!S_ISREG(info.st_mode) || pathless)) {
    return WriteAndClose(open(path.c_str(), O_WRONLY | O_TRUNC | O_CLOEXEC), path, download);
  }
  const std::string temporary = target.substr(0, target.rfind('/') + 1) + ".penstock-" + RandomHexId();
  absl::Cleanup remove_temporary = [&temporary] { unlink(temporary.c_str()); };
  const mode_t mode = exists ? info.st_mode & 0777 : 0666;  // a private file stays private
  const int fd = open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (fd >= 0 && exists) fchmod(fd, mode);  // undoes the umask, if the file system has modes
  RETURN_IF_ERROR(WriteAndClose(fd, path, download));
  if (std::rename(temporary.c_str(), target.c_str()) != 0) return CannotWrite(path, errno);
  std::move(remove_temporary).Cancel();
  return absl::OkStatus();
}

}  // namespace penstock::file_transfer
