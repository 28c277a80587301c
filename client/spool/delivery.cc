#include "client/spool/delivery.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <future>
#include <span>

#include "client/spool/handover.h"
#include "common/input.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::spool {
namespace {

constexpr absl::Duration kStaleLockAge = absl::Seconds(15);
constexpr absl::Duration kAbandonedFileAge = absl::Hours(1);
constexpr size_t kBatchFilesMax = 1'000;
constexpr uint64_t kBatchBytesMax = 1 << 20;
constexpr size_t kBatchGrowth = 8;
constexpr size_t kFilesPerRemover = 128;

using Files = std::span<const FileName>;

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
  if (IsBrokerOlder(status)) return false;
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

// Extends the request of the first file. An unreadable or invalid file ends the batch, and is reported when it starts
// one.
void ExtendBatch(const Path& root, Files files, v1::EnqueueManyRequest* request) {
  uint64_t bytes = files.front().size;
  for (const FileName& file : files.subspan(1)) {
    bytes += file.size;
    if (bytes > kBatchBytesMax) return;
    const absl::StatusOr<std::string> data = ReadFile((root / file.text).string(), file.size);
    if (!data.ok() || !AppendFollowing(*data, request)) return;
  }
}

size_t AcceptedFiles(const v1::EnqueueManyRequest& request, int results) {
  size_t count = 1;
  int tasks = request.tasks_size();
  for (const v1::FollowingEnqueue& next : request.following()) {
    tasks += next.tasks_size();
    if (tasks <= results) ++count;
  }
  return count;
}

// Uses several threads, because on some file systems each removal waits for the disk.
absl::Status RemoveDelivered(const Path& root, Files files) {
  const auto remove_all = [&root](Files group) {
    absl::Status removed;
    for (const FileName& file : group) removed.Update(RemoveFile(root / file.text));
    return removed;
  };
  std::vector<std::future<absl::Status>> others;
  for (; files.size() > kFilesPerRemover; files = files.subspan(kFilesPerRemover)) {
    others.push_back(std::async(remove_all, files.first(kFilesPerRemover)));
  }
  absl::Status status = remove_all(files);
  for (std::future<absl::Status>& other : others) status.Update(other.get());
  status.Update(SyncDirectory(root));
  return status;
}

// Returns how many of the files are no longer pending. After 0, the first must be sent alone.
absl::StatusOr<size_t> DeliverBatch(const Delivery& delivery, Files files) {
  const auto reject_first = [&](const absl::Status& reason) -> absl::StatusOr<size_t> {
    RETURN_IF_ERROR(SetAside(delivery, files.front(), reason));
    return 1;
  };
  const Path path = delivery.root / files.front().text;
  const absl::StatusOr<std::string> data = ReadFile(path.string(), files.front().size);
  if (absl::IsNotFound(data.status())) return 1;
  if (absl::IsOutOfRange(data.status())) return reject_first(absl::DataLossError("the file is too long"));
  if (!data.ok()) {
    return absl::FailedPreconditionError(
        fmt::format("cannot read {}: {}", path.string(), ToStd(data.status().message())));
  }
  absl::StatusOr<v1::EnqueueManyRequest> request = DecodeFile(*data);
  if (!request.ok()) return reject_first(request.status());
  if (!request->following().empty()) return reject_first(absl::DataLossError("the file has several requests"));
  ExtendBatch(delivery.root, files, &*request);
  const absl::StatusOr<int> results = delivery.send(*request);
  if (!results.ok()) {
    // The cause may be a later file, or the size of the call.
    if (!request->following().empty() && !IsBrokerDown(results.status())) return 0;
    if (IsPermanentRejection(results.status())) return reject_first(results.status());
    return Annotate(results.status(), path.string() + " is still pending");
  }
  const size_t count = AcceptedFiles(*request, *results);
  RETURN_IF_ERROR(RemoveDelivered(delivery.root, files.first(count)));
  return count;
}

absl::Status RenewLock(const Path& lock) {
  if (utimensat(AT_FDCWD, lock.c_str(), nullptr, AT_SYMLINK_NOFOLLOW) == 0 || errno == ENOENT) return absl::OkStatus();
  return FileError(errno, "renew", lock);
}

absl::StatusOr<bool> DeliverAll(const Delivery& delivery, const Path& lock, Handover& handover) {
  size_t limit = 1;
  for (bool refilled = false;; refilled = true) {
    ASSIGN_OR_RETURN(const std::vector<FileName> files, ListWithoutGaps(delivery.root));
    if (files.empty()) return true;
    for (Files rest = files; !rest.empty();) {
      if (delivery.should_stop()) return false;
      RETURN_IF_ERROR(RenewLock(lock));
      ASSIGN_OR_RETURN(const size_t count, DeliverBatch(delivery, rest.first(std::min(limit, rest.size()))));
      rest = rest.subspan(count);
      limit = std::clamp<size_t>(count * kBatchGrowth, 1, kBatchFilesMax);
    }
    if (refilled && files.size() <= kBatchFilesMax) RETURN_IF_ERROR(handover.HoldProducers());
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
  Handover handover(delivery.root);
  absl::StatusOr<bool> emptied = DeliverAll(delivery, lock, handover);
  RETURN_IF_ERROR(RemoveFile(lock));
  RETURN_IF_ERROR(handover.End());
  return emptied;
}

}  // namespace penstock::spool
