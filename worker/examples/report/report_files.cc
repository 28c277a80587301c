#include "worker/examples/report/report_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <charconv>
#include <filesystem>
#include <iterator>
#include <system_error>
#include <utility>

#include "fmt/format.h"
#include "worker/examples/report/text_decoder.h"

namespace penstock::report {
namespace {

namespace fs = std::filesystem;

// After these the same call may succeed later. EROFS is what the kernel makes of a file system with errors.
constexpr int kPassing[] = {EIO,    ENOSPC, EDQUOT, EMFILE, ENFILE,    ENOMEM, ENOBUFS,
                            EAGAIN, EBUSY,  EINTR,  ESTALE, ETIMEDOUT, EROFS};

absl::Status Sync(const Descriptor& file, const std::string& path) {
  return ::fsync(file.number()) == 0 ? absl::OkStatus() : FileError("syncing", path, errno);
}

absl::Status WriteNewFile(const std::string& path, std::string_view content) {
  // Read by others, as what a web server or a colleague shows; the umask narrows it.
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0666));
  if (file.number() < 0) return FileError("creating", path, errno);
  while (!content.empty()) {
    const ssize_t written = ::write(file.number(), content.data(), content.size());
    if (written < 0 && errno != EINTR) return FileError("writing", path, errno);
    if (written > 0) content.remove_prefix(static_cast<size_t>(written));
  }
  return Sync(file, path);
}

absl::Status SyncFolder(const std::string& path) {
  const Descriptor folder(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return folder.number() < 0 ? FileError("opening", path, errno) : Sync(folder, path);
}

// Removes "<prefix><token>.tmp" for every token up to `token`: their runs are over, or their leases are lost.
void RemoveLeftovers(const fs::path& folder, const std::string& prefix, uint64_t token) {
  std::error_code error;
  for (fs::directory_iterator it(folder, error); !error && it != fs::directory_iterator(); it.increment(error)) {
    const std::string name = it->path().filename().string();
    if (!name.starts_with(prefix)) continue;
    const char* const end = name.data() + name.size();
    uint64_t other = 0;
    const auto [stop, wrong] = std::from_chars(name.data() + prefix.size(), end, other);
    if (wrong != std::errc() || std::string_view(stop, end) != ".tmp" || other > token) continue;
    std::error_code ignored;  // A leftover is no reason to fail.
    fs::remove(it->path(), ignored);
  }
}

}  // namespace

absl::Status FileError(std::string_view doing, std::string_view path, int error_number) {
  const std::string message =
      fmt::format("{} {}: {}", doing, ToUtf8(path), std::generic_category().message(error_number));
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
    return absl::FailedPreconditionError(fmt::format("opening {}: it is not a regular file", ToUtf8(path)));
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

absl::Status ReplaceFile(const std::string& path, std::string_view content, std::string_view writer, uint64_t token) {
  const fs::path folder = fs::path(path).parent_path();
  std::error_code error;
  fs::create_directories(folder, error);
  if (error) return FileError("creating the directory", folder.string(), error.value());

  std::string plain_writer(writer.substr(0, 64));
  std::replace_if(
      plain_writer.begin(), plain_writer.end(), [](unsigned char c) { return std::isalnum(c) == 0; }, '_');
  // The target's name is left out, as it may be as long as names can be.
  const std::string prefix = fmt::format(".penstock-report-{}-", plain_writer);
  RemoveLeftovers(folder, prefix, token);
  const std::string temporary = (folder / fmt::format("{}{}.tmp", prefix, token)).string();

  absl::Status status = WriteNewFile(temporary, content);
  if (status.ok() && ::rename(temporary.c_str(), path.c_str()) != 0) status = FileError("replacing", path, errno);
  if (!status.ok()) {
    ::unlink(temporary.c_str());
    return status;
  }
  return SyncFolder(folder.string());
}

absl::Status CheckAllowed(const std::string& path, const std::vector<std::string>& folders) {
  if (folders.empty()) return absl::OkStatus();
  std::error_code error;
  const fs::path resolved = fs::weakly_canonical(path, error);
  if (error) return FileError("resolving", path, error.value());
  for (const std::string& folder : folders) {
    const fs::path root = fs::weakly_canonical(folder, error);
    if (error) continue;
    const auto [root_rest, ignored] = std::mismatch(root.begin(), root.end(), resolved.begin(), resolved.end());
    if (root_rest == root.end() || (root_rest->empty() && std::next(root_rest) == root.end())) return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      fmt::format("{} is outside the directories allowed by the plug-in option 'folders'", ToUtf8(path)));
}

}  // namespace penstock::report
