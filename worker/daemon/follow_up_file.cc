#include "worker/daemon/follow_up_file.h"

#include <string_view>
#include <utility>

#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "worker/daemon/task_json.h"

namespace penstock {

absl::Status FollowUpFile::SaveCheckpoint(std::string checkpoint, std::optional<size_t> size) {
  if (!size) {
    return Skip(
        "the program appended to it too soon after the checkpoint to tell which objects came first; append a page's "
        "objects after its work, right before its checkpoint");
  }
  if (*size < enqueued_.size()) return Skip("an earlier checkpoint has stored more of it than preceded this one");
  // The program may be in the middle of an object. If it is invalid instead, EnqueueRest reports that.
  if (*size > enqueued_.size()) {
    if (const absl::Status status = EnqueueUpTo(*size); !status.ok()) return Skip(ToStd(status.message()));
  }
  return context_.SaveCheckpoint(std::move(checkpoint));
}

absl::Status FollowUpFile::Skip(std::string_view reason) {
  if (!std::exchange(has_skipped_, true)) {
    context_.Log(fmt::format("a checkpoint was skipped (logged once per attempt): PENSTOCK_ENQUEUE_FILE: {}", reason));
  }
  return absl::OkStatus();
}

absl::Status FollowUpFile::EnqueueRest() { return EnqueueUpTo(std::string::npos); }

absl::Status FollowUpFile::EnqueueUpTo(size_t size) {
  ASSIGN_OR_RETURN(const std::string content, files_.Tasks());
  if (!content.starts_with(enqueued_)) {
    return absl::InvalidArgumentError("objects that a checkpoint has stored were overwritten; append with >> instead");
  }
  size_t offset = enqueued_.size();
  const absl::Status status = EnqueueTasks(std::string_view(content).substr(0, size), context_, &offset);
  enqueued_ = content.substr(0, offset);
  return status;
}

}  // namespace penstock
