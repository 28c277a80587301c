#include "worker/examples/report/report_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <iterator>
#include <system_error>
#include <utility>

#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::report {
namespace {

// After these the same call may succeed later. EROFS is what the kernel makes of a file system with errors.
constexpr int kPassing[] = {EIO,    ENOSPC, EDQUOT, EMFILE, ENFILE,    ENOMEM, ENOBUFS,
                            EAGAIN, EBUSY,  EINTR,  ESTALE, ETIMEDOUT, EROFS};

// Messages must be UTF-8, and paths need not be.
std::string ShowPath(std::string_view path) {
  std::string text(path);
  CleanUtf8(&text);
  return text;
}

}  // namespace

absl::Status FileError(std::string_view doing, std::string_view path, int error_number) {
  const std::string message =
      fmt::format("{} {}: {}", doing, ShowPath(path), std::generic_category().message(error_number));
  const bool passing = std::find(std::begin(kPassing), std::end(kPassing), error_number) != std::end(kPassing);
  return passing ? absl::UnavailableError(message) : absl::FailedPreconditionError(message);
}

Descriptor::~Descriptor() {
  if (number_ >= 0) ::close(number_);
}

absl::StatusOr<InputFile> InputFile::Open(const std::string& path) {
  // O_NONBLOCK: opening a pipe must not wait for its writer.
  Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY));
  if (file.number() < 0) return FileError("opening", path, errno);
  struct stat state = {};
  if (::fstat(file.number(), &state) != 0) return FileError("reading", path, errno);
  if (!S_ISREG(state.st_mode)) {
    return absl::FailedPreconditionError(fmt::format("opening {}: it is not a regular file", ShowPath(path)));
  }
  return InputFile(path, std::move(file), static_cast<uint64_t>(state.st_size));
}

absl::StatusOr<std::string_view> InputFile::Read(char* buffer, size_t buffer_size) {
  while (true) {
    const ssize_t size = ::read(file_.number(), buffer, buffer_size);
    if (size >= 0) return std::string_view(buffer, static_cast<size_t>(size));
    if (errno != EINTR) return FileError("reading", path_, errno);
  }
}

absl::Status WriteNewFile(const std::string& path, std::string_view content) {
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (file.number() < 0) return FileError("creating", path, errno);
  while (!content.empty()) {
    const ssize_t written = ::write(file.number(), content.data(), content.size());
    if (written < 0 && errno != EINTR) return FileError("writing", path, errno);
    if (written > 0) content.remove_prefix(static_cast<size_t>(written));
  }
  return absl::OkStatus();
}

}  // namespace penstock::report
