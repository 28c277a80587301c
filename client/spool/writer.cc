#include "client/spool/writer.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "common/clock.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::spool {

absl::Status Writer::RefreshLocked() {
  constexpr size_t kFilesPerReuse = 100;
  if (reuses_left_ > 0 && ::access((root_ / newest_.text).c_str(), F_OK) == 0) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::vector<FileName> files, ListFiles(root_));
  newest_ = files.empty() ? FileName() : *std::max_element(files.begin(), files.end());
  bytes_ = 0;
  for (const FileName& file : files) bytes_ += file.charged_bytes();
  reuses_left_ = files.size() / kFilesPerReuse;
  return absl::OkStatus();
}

absl::StatusOr<bool> Writer::HasPending() {
  MutexLock lock(mu_);
  RETURN_IF_ERROR(RefreshLocked());
  return !newest_.text.empty();
}

bool Writer::HasOwnPending() {
  MutexLock lock(mu_);
  if (!last_written_.empty() && ::access((root_ / last_written_).c_str(), F_OK) != 0) last_written_.clear();
  return !last_written_.empty();
}

absl::Status Writer::Append(const v1::EnqueueManyRequest& request) {
  const std::string data = EncodeFile(request);
  const uint64_t charge = FileName{.size = data.size()}.charged_bytes();
  MutexLock lock(mu_);
  if (bytes_ + charge > max_bytes_) reuses_left_ = 0;
  RETURN_IF_ERROR(RefreshLocked());
  if (bytes_ + charge > max_bytes_) {
    return LimitReached("spool_max_bytes",
                        fmt::format("the spool {} would exceed its size limit of {}; flush it, or raise the limit",
                                    root_.string(), FormatSize(max_bytes_)));
  }
  const auto now = static_cast<uint64_t>(absl::ToUnixMicros(WallNow()));
  FileName name = FileName::Make(std::max(now, newest_.sequence + 1), request.request_id(), data.size());
  const Path temporary = root_ / kTemporaryDirectory / name.text;
  const Path target = root_ / name.text;
  // A cleanup job may have removed the empty directory.
  RETURN_IF_ERROR(CreateDirectories(temporary.parent_path()));
  absl::Status status = WriteAndSync(temporary, data);
  if (status.ok() && std::rename(temporary.c_str(), target.c_str()) != 0) status = FileError(errno, "create", target);
  if (!status.ok()) {
    status.Update(RemoveFile(temporary));
    return status;
  }
  last_written_ = name.text;
  newest_ = std::move(name);
  bytes_ += charge;
  if (reuses_left_ > 0) --reuses_left_;
  return Annotate(SyncDirectory(root_), "the task may or may not be delivered");
}

}  // namespace penstock::spool
