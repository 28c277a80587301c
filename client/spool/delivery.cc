#include "client/spool/delivery.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "common/input.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::spool {
namespace {

constexpr absl::Duration kStaleLockAge = absl::Seconds(15);
constexpr absl::Duration kAbandonedFileAge = absl::Hours(1);

absl::Status RemoveAbandonedFiles(const Path& directory) {
  ASSIGN_OR_RETURN(const std::vector<FileName> files, ListFiles(directory));
  for (const FileName& file : files) {
    ASSIGN_OR_RETURN(const std::optional<absl::Duration> age, FileAge(directory / file.text));
    if (age && *age > kAbandonedFileAge) RETURN_IF_ERROR(RemoveFile(directory / file.text));
  }
  return absl::OkStatus();
}

// Returns whether the pass may continue.
absl::StatusOr<bool> TakeLock(const Path& lock) {
  ASSIGN_OR_RETURN(const std::optional<absl::Duration> age, FileAge(lock));
  if (age && absl::AbsDuration(*age) > kStaleLockAge) RETURN_IF_ERROR(RemoveFile(lock));
  const int fd = open(lock.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd >= 0) {
    close(fd);
    return true;
  }
  if (errno == EEXIST) return false;
  // Only delivering frees space.
  if (errno == ENOSPC || errno == EDQUOT) return true;
  return FileError(errno, "create", lock);
}

// A single listing can miss a file that is added meanwhile, and still include its successor.
absl::StatusOr<std::vector<FileName>> ListWithoutGaps(const Path& root) {
  while (true) {
    ASSIGN_OR_RETURN(std::vector<FileName> files, ListFiles(root));
    if (files.empty()) return files;
    const FileName newest = *std::max_element(files.begin(), files.end());
    ASSIGN_OR_RETURN(files, ListFiles(root));
    std::erase_if(files, [&](const FileName& file) { return newest < file; });
    std::sort(files.begin(), files.end());
    if (!files.empty()) return files;
  }
}

bool IsPermanentRejection(const absl::Status& status) {
  return absl::IsInvalidArgument(status) || absl::IsFailedPrecondition(status) || absl::IsNotFound(status) ||
         absl::IsAlreadyExists(status) || absl::IsOutOfRange(status) ||
         (absl::IsResourceExhausted(status) && !RetryAfterOf(status));
}

absl::Status SetAside(const Delivery& delivery, const FileName& file, const absl::Status& reason) {
  const Path source = delivery.root / file.text;
  const Path target = delivery.root / kFailedDirectory / file.text;
  RETURN_IF_ERROR(CreateDirectories(target.parent_path()));
  if (std::rename(source.c_str(), target.c_str()) != 0) {
    return errno == ENOENT ? absl::OkStatus() : FileError(errno, "create", target);
  }
  delivery.report(Annotate(reason, "moved an undeliverable file to " + target.string()));
  const std::string text = fmt::format("{}: {}\n", absl::StatusCodeToString(reason.code()), ToStd(reason.message()));
  const absl::Status written = WriteAndSync(target.string() + ".error", text);
  if (!written.ok()) delivery.report(written);
  return absl::OkStatus();
}

absl::Status DeliverFile(const Delivery& delivery, const FileName& file) {
  const Path path = delivery.root / file.text;
  const absl::StatusOr<std::string> data = ReadFile(path.string(), file.size);
  if (absl::IsNotFound(data.status())) return absl::OkStatus();
  if (absl::IsOutOfRange(data.status())) return SetAside(delivery, file, absl::DataLossError("the file is too long"));
  if (!data.ok()) {
    return absl::FailedPreconditionError(
        fmt::format("cannot read {}: {}", path.string(), ToStd(data.status().message())));
  }
  const absl::StatusOr<v1::EnqueueManyRequest> request = DecodeFile(*data);
  if (!request.ok()) return SetAside(delivery, file, request.status());
  const absl::Status sent = delivery.send(*request);
  if (IsPermanentRejection(sent)) return SetAside(delivery, file, sent);
  if (!sent.ok()) return Annotate(sent, path.string() + " is still pending");
  RETURN_IF_ERROR(RemoveFile(path));
  return SyncDirectory(delivery.root);
}

absl::StatusOr<bool> DeliverAll(const Delivery& delivery, const Path& lock) {
  while (true) {
    ASSIGN_OR_RETURN(const std::vector<FileName> files, ListWithoutGaps(delivery.root));
    if (files.empty()) return true;
    for (const FileName& file : files) {
      if (delivery.should_stop()) return false;
      if (utimensat(AT_FDCWD, lock.c_str(), nullptr, AT_SYMLINK_NOFOLLOW) != 0 && errno != ENOENT) {
        return FileError(errno, "renew", lock);
      }
      RETURN_IF_ERROR(DeliverFile(delivery, file));
    }
  }
}

}  // namespace

absl::StatusOr<bool> RunPass(const Delivery& delivery) {
  RETURN_IF_ERROR(RemoveAbandonedFiles(delivery.root / kTemporaryDirectory));
  ASSIGN_OR_RETURN(const std::vector<FileName> first, ListFiles(delivery.root, 1));
  if (first.empty()) return true;
  const Path lock = delivery.root / "drain.lock";
  ASSIGN_OR_RETURN(const bool locked, TakeLock(lock));
  if (!locked) return false;
  absl::StatusOr<bool> emptied = DeliverAll(delivery, lock);
  RETURN_IF_ERROR(RemoveFile(lock));
  return emptied;
}

}  // namespace penstock::spool
