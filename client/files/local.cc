#include "client/files/local.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <string_view>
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
  if (source.reader() != nullptr && !*source.reader()) return absl::InvalidArgumentError("the file's reader is empty");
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
  const std::string* const path = source_.path();
  if (path == nullptr) return absl::OkStatus();
  fd_ = open(path->c_str(), O_RDONLY | O_CLOEXEC);
  struct stat info = {};
  if (fd_ < 0 || fstat(fd_, &info) != 0) return CannotRead(*path, errno);
  if (S_ISREG(info.st_mode)) size_hint_ = static_cast<uint64_t>(info.st_size);
  return absl::OkStatus();
}

absl::StatusOr<std::string> SourceReader::Read(size_t size) {
  std::string data(size, '\0');
  size_t filled = 0;
  while (filled < size) {
    ASSIGN_OR_RETURN(const size_t count, ReadSome(data.data() + filled, size - filled));
    if (count == 0) break;
    if (count > size - filled) return absl::InvalidArgumentError("the file's reader returned more bytes than fit");
    filled += count;
  }
  data.resize(filled);
  return data;
}

absl::StatusOr<size_t> SourceReader::ReadSome(char* buffer, size_t size) {
  if (const FileSource::ReadFunction* const reader = source_.reader()) return (*reader)(buffer, size);
  if (const std::string* const path = source_.path()) {
    while (true) {
      const ssize_t count = read(fd_, buffer, size);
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
  if (exists && !S_ISREG(info.st_mode)) return WriteAndClose(open(path.c_str(), O_WRONLY | O_CLOEXEC), path, download);
  const std::string temporary = path.substr(0, path.rfind('/') + 1) + ".penstock-" + RandomHexId();
  absl::Cleanup remove_temporary = [&temporary] { unlink(temporary.c_str()); };
  const mode_t mode = exists ? info.st_mode & 0777 : 0666;  // a private file stays private
  RETURN_IF_ERROR(
      WriteAndClose(open(temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode), path, download));
  if (std::rename(temporary.c_str(), path.c_str()) != 0) return CannotWrite(path, errno);
  std::move(remove_temporary).Cancel();
  return absl::OkStatus();
}

}  // namespace penstock::file_transfer
