#include "worker/daemon/file_directories.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <future>
#include <string_view>
#include <system_error>
#include <vector>

#include "absl/functional/function_ref.h"
#include "client/files/spec.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr size_t kOutputFilesMax = 1'000;

// A problem of this machine, which another attempt may not have.
absl::Status LocalFileError(std::string_view action, const std::string& path, int number) {
  return absl::UnavailableError(fmt::format("cannot {} {}: {}", action, path, std::generic_category().message(number)));
}

absl::Status CheckDirectoryEntryName(const std::string& name) {
  return file_transfer::CheckSource("name", name, FileSource());
}

// Runs transfers 0 to count - 1, several at once, and starts no more after an error. Returns that of the lowest.
absl::Status TransferAll(size_t count, absl::FunctionRef<absl::Status(size_t)> transfer) {
  constexpr size_t kAtOnceMax = 8;
  std::vector<absl::Status> statuses(count);
  std::atomic<size_t> next = 0;
  const auto work = [&] {
    for (size_t i = next++; i < count; i = next++) {
      statuses[i] = transfer(i);
      if (!statuses[i].ok()) next = count;
    }
  };
  std::vector<std::future<void>> helpers;
  for (size_t i = 1; i < std::min(count, kAtOnceMax); ++i) helpers.push_back(std::async(work));
  work();
  for (std::future<void>& helper : helpers) helper.get();
  for (const absl::Status& status : statuses) RETURN_IF_ERROR(status);
  return absl::OkStatus();
}

absl::Status WriteInputPart(int fd, const std::string& path, std::string_view part) {
  while (!part.empty()) {
    const ssize_t written = write(fd, part.data(), part.size());
    if (written < 0 && errno != EINTR) return LocalFileError("write", path, errno);
    if (written > 0) part.remove_prefix(static_cast<size_t>(written));
  }
  return absl::OkStatus();
}

absl::Status CheckOutputType(const std::string& name, std::filesystem::file_type type) {
  using Type = std::filesystem::file_type;
  if (type == Type::regular) return absl::OkStatus();
  const char* const problem = type == Type::directory ? "a directory; move its files up, or put them into an archive"
                              : type == Type::symlink ? "a symbolic link; move or copy the file instead"
                                                      : "a special file; write a regular file instead";
  return absl::InvalidArgumentError(fmt::format("'{}' is {}", name, problem));
}

absl::StatusOr<std::vector<std::string>> ListOutputs(const std::string& directory) {
  namespace fs = std::filesystem;
  std::vector<std::string> names;
  std::error_code error;
  const fs::file_type type = fs::symlink_status(directory, error).type();
  if (type == fs::file_type::not_found) return names;
  if (!error && type != fs::file_type::directory) {
    return absl::InvalidArgumentError("the directory was replaced by a link or a file; write files into it instead");
  }
  for (fs::directory_iterator entry(directory, error), end; !error && entry != end; entry.increment(error)) {
    if (names.size() == kOutputFilesMax) {
      return absl::InvalidArgumentError(
          fmt::format("there are more than {} files; put them into an archive", kOutputFilesMax));
    }
    const std::string& name = names.emplace_back(entry->path().filename().string());
    RETURN_IF_ERROR(CheckDirectoryEntryName(name));
    const fs::file_type entry_type = entry->symlink_status(error).type();
    if (error) break;
    RETURN_IF_ERROR(CheckOutputType(name, entry_type));
  }
  if (error) return LocalFileError("list", directory, error.value());
  std::sort(names.begin(), names.end());
  return names;
}

}  // namespace

absl::Status FileDirectories::Create(const std::string& shared) {
  const std::string parent = TaskFileDirectory();
  if (shared.empty() || parent != TemporaryDirectory()) {
    if (const absl::Status status = own_.Create(parent); !status.ok()) return absl::UnavailableError(status.message());
  }
  const std::string& root = own_.path().empty() ? shared : own_.path();
  input_ = root + "/input";
  output_ = root + "/output";
  for (const std::string* path : {&input_, &output_}) {
    if (mkdir(path->c_str(), 0700) != 0) return LocalFileError("create the directory", *path, errno);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> FileDirectories::Download(const File& file) {
  RETURN_IF_ERROR(CheckDirectoryEntryName(file.name));
  std::string path = input_ + "/" + file.name;
  const int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return LocalFileError("create", path, errno);
  absl::Status status = context_.Download(file, [&](std::string_view part) { return WriteInputPart(fd, path, part); });
  if (close(fd) != 0 && status.ok()) status = LocalFileError("write", path, errno);
  RETURN_IF_ERROR(Annotate(status, fmt::format("cannot download '{}'", file.name)));
  return path;
}

absl::Status FileDirectories::DownloadAll() {
  const std::vector<File>& files = context_.files();
  return TransferAll(files.size(), [&](size_t i) { return Download(files[i]).status(); });
}

absl::Status FileDirectories::AttachOutputs() {
  // Most runs have no outputs, and only an empty directory can be removed.
  if (rmdir(output_.c_str()) == 0) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::vector<std::string> names, ListOutputs(output_));
  return TransferAll(names.size(), [&](size_t i) {
    const absl::StatusOr<File> attached = context_.Attach(names[i], FileSource::Path(output_ + "/" + names[i]));
    return Annotate(attached.status(), fmt::format("cannot attach '{}'", names[i]));
  });
}

}  // namespace penstock
