#include "worker/relay/messages/cursor.h"

#include <optional>
#include <utility>

#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::messages {
namespace {

// The description of a cursor whose initial seek was rejected. Its configured start would replay or skip messages.
constexpr std::string_view kNotStarted = "not started";
constexpr std::string_view kNotStartedProblem =
    "the source has not started because its initial seek was rejected; run `penstock source seek` again";

}  // namespace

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
  seek_ = stored.seek;
  if (seek_) before_seek_ = stored;
  if (!stored.value.empty() && !stored.value.starts_with(identity_ + "\n")) {
    const std::string problem(
        Unusable(fmt::format("the cursor belongs to another source than {}; give each source its own name", identity_))
            .message());
    RETURN_IF_ERROR(RejectSeek(problem));
    return ContestedError(problem);
  }
  if (!seek_ && stored.value.empty() && stored.description == kNotStarted) return Unusable(kNotStartedProblem);
  version_ = stored.version;
  position_ = stored.value.empty() ? "" : stored.value.substr(identity_.size() + 1);
  return absl::OkStatus();
}

absl::Status Cursor::Advance(std::string new_position, std::string description, std::vector<NewTask> tasks) {
  RETURN_IF_ERROR(context_.FlushGaps());
  const SourceCursor next{.queue = queue_,
                          .name = context_.name(),
                          .version = version_,
                          .value = identity_ + "\n" + new_position,
                          .description = std::move(description),
                          .seek_applied = seek_.has_value() && tasks.empty()};
  ASSIGN_OR_RETURN(const AdvancedCursor advanced, context_.client().AdvanceCursor(next, std::move(tasks)));
  version_ = advanced.version;
  position_ = std::move(new_position);
  if (next.seek_applied) LogFor("relay").info("seek applied source={} position={}", next.name, next.description);
  seek_.reset();
  return absl::OkStatus();
}

absl::Status Cursor::RejectSeek(std::string_view why) {
  if (!seek_) return absl::OkStatus();
  before_seek_.seek_error = ToReportText(why);
  const bool initial = before_seek_.value.empty() && !context_.stats().up;
  if (initial) before_seek_.description = kNotStarted;
  ASSIGN_OR_RETURN(const AdvancedCursor advanced, context_.client().AdvanceCursor(before_seek_, {}));
  LogFor("relay").warn("seek rejected source={} error={}", context_.name(), why);
  version_ = advanced.version;
  seek_.reset();
  return initial ? Unusable(kNotStartedProblem) : absl::OkStatus();
}

absl::Status Cursor::Unusable(std::string_view why) const {
  return absl::FailedPreconditionError(
      fmt::format("{}; to start over, run `penstock source reset {} --queue {}`", why, context_.name(), queue_));
}

}  // namespace penstock::relay::messages
