#include "worker/relay/messages/cursor.h"

#include <optional>
#include <utility>

#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::messages {

Cursor::Cursor(SourceContext& context, std::string queue, std::string identity)
    : context_(context), queue_(std::move(queue)), identity_(std::move(identity)) {}

absl::Status Cursor::Load() {
  const absl::StatusOr<SourceCursor> read = context_.ReadCursor(queue_);
  if (!read.ok()) {
    context_.SetPaused(true);
    context_.SetLag(std::nullopt, std::nullopt);  // it is measured from the cursor
    return read.status();
  }
  const SourceCursor& stored = *read;
  if (!stored.value.empty() && !stored.value.starts_with(identity_ + "\n")) {
    return Unusable(
        fmt::format("the cursor belongs to another source than {}; give each source its own name", identity_));
  }
  version_ = stored.version;
  position_ = stored.value.empty() ? "" : stored.value.substr(identity_.size() + 1);
  return absl::OkStatus();
}

absl::Status Cursor::Advance(std::string new_position, std::string description, std::vector<NewTask> tasks) {
  const SourceCursor next{.queue = queue_,
                          .name = context_.name(),
                          .version = version_,
                          .value = identity_ + "\n" + new_position,
                          .description = std::move(description)};
  ASSIGN_OR_RETURN(const AdvancedCursor advanced, context_.client().AdvanceCursor(next, std::move(tasks)));
  version_ = advanced.version;
  position_ = std::move(new_position);
  return absl::OkStatus();
}

absl::Status Cursor::Unusable(std::string_view why) const {
  return absl::FailedPreconditionError(
      fmt::format("{}; to start over, run `penstock source reset {} --queue {}`", why, context_.name(), queue_));
}

}  // namespace penstock::relay::messages
