#include "common/input.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "common/status.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr size_t kPieceBytes = 256 << 10;

absl::Status Failure(int error) {
  const std::string reason = std::strerror(error);
  switch (error) {
    case ENOENT:
      return absl::NotFoundError(reason);
    case EACCES:
    case EPERM:
      return absl::PermissionDeniedError(reason);
    case EISDIR:
    case EBADF:
    case ENOTDIR:
    case ENAMETOOLONG:
    case ELOOP:
      return absl::InvalidArgumentError(reason);
    default:
      return absl::UnknownError(reason);
  }
}

// How many bytes came, at least one; 0: the end.
absl::StatusOr<size_t> ReadSome(int fd, char* to, size_t size) {
  while (true) {
    const ssize_t count = read(fd, to, size);
    if (count >= 0) return static_cast<size_t>(count);
    if (errno == EAGAIN) {
      // Another program that shares this pipe or terminal has made it non-blocking.
      pollfd readable = {fd, POLLIN, 0};
      (void)poll(&readable, 1, -1);
    } else if (errno != EINTR) {
      return Failure(errno);
    }
  }
}

}  // namespace

absl::StatusOr<std::string> ReadAll(int fd, size_t bytes_max) {
  std::string content;
  size_t size = 0;
  while (true) {
    // One byte more than is allowed tells whether there is more.
    content.resize(std::min(std::max(2 * size, kPieceBytes), bytes_max + 1));
    ASSIGN_OR_RETURN(const size_t count, ReadSome(fd, content.data() + size, content.size() - size));
    size += count;
    if (size > bytes_max)
      return absl::OutOfRangeError(fmt::format("the input is larger than {}", FormatSize(bytes_max)));
    if (count == 0) break;
  }
  content.resize(size);
  return content;
}

absl::StatusOr<std::string> ReadFile(const std::string& path, size_t bytes_max) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return Failure(errno);
  absl::StatusOr<std::string> content = ReadAll(fd, bytes_max);
  close(fd);
  return content;
}

absl::StatusOr<std::optional<std::string_view>> LineReader::Next() {
  size_t searched = 0;
  while (true) {
    const size_t size = end_ - begin_;
    const char* const line = buffer_.data() + begin_;
    if (const void* const found = std::memchr(line + searched, line_end_, size - searched); found != nullptr) {
      const auto length = static_cast<size_t>(static_cast<const char*>(found) - line);
      begin_ += length + 1;
      ++line_;
      return Clean({line, length});
    }
    searched = size;
    // Room for a CR and a byte order mark, which do not count.
    if (size > line_bytes_max_ + 4) {
      ++line_;
      return Clean({line, size});
    }
    if (at_end_) {
      if (size == 0) return std::nullopt;
      if (line_ == 0 && line_end_ == '\n' && std::memchr(line, '\r', size) != nullptr) {
        // No line ends with LF: this is how old systems, and spreadsheets today, end lines.
        line_end_ = '\r';
        searched = 0;
        continue;
      }
      begin_ = end_;
      ++line_;
      return Clean({line, size});
    }
    RETURN_IF_ERROR(Fill());
  }
}

absl::Status LineReader::Fill() {
  if (buffer_.size() - end_ < kPieceBytes / 2) {
    std::memmove(buffer_.data(), buffer_.data() + begin_, end_ - begin_);
    end_ -= begin_;
    begin_ = 0;
    if (buffer_.size() - end_ < kPieceBytes / 2) buffer_.resize(std::max(2 * buffer_.size(), kPieceBytes));
  }
  const absl::StatusOr<size_t> count = ReadSome(fd_, buffer_.data() + end_, buffer_.size() - end_);
  if (!count.ok()) return line_ == 0 ? count.status() : Annotate(count.status(), fmt::format("after line {}", line_));
  end_ += *count;
  bytes_read_ += *count;
  at_end_ = *count == 0;
  return absl::OkStatus();
}

absl::StatusOr<std::optional<std::string_view>> LineReader::Clean(std::string_view bytes) const {
  if (line_ == 1 && (bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff"))) {
    return absl::InvalidArgumentError("the input is UTF-16; convert it to UTF-8 first: iconv -f UTF-16 -t UTF-8");
  }
  if (line_end_ == '\n' && bytes.ends_with('\r')) bytes.remove_suffix(1);
  if (bytes.starts_with("\xef\xbb\xbf")) bytes.remove_prefix(3);
  if (bytes.size() > line_bytes_max_) {
    return absl::OutOfRangeError(fmt::format("line {} is longer than {}", line_, FormatSize(line_bytes_max_)));
  }
  if (std::memchr(bytes.data(), 0, bytes.size()) != nullptr) {
    return absl::InvalidArgumentError(fmt::format(
        "line {} contains a NUL byte; expected UTF-8 text, not UTF-16 or the output of find -print0", line_));
  }
  return bytes;
}

}  // namespace penstock
