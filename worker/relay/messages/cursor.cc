#include "worker/relay/messages/cursor.h"

#include <optional>
#include <utility>

#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/health_report.h"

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
  const std::string& previous = stored.value_before_reset;
  position_before_reset_ = previous.starts_with(identity_ + "\n") ? previous.substr(identity_.size() + 1) : "";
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

absl::StatusOr<std::vector<SourceCursor>> Cursor::FindPredecessors() const {
  std::vector<SourceCursor> found;
  if (version_ != 0) return found;
  ASSIGN_OR_RETURN(const std::vector<SourceCursor> all, context_.client().ListCursors(""));
  for (const SourceCursor& listed : all) {
    if (context_.IsConfigured(listed)) continue;
    ASSIGN_OR_RETURN(SourceCursor cursor, context_.client().GetCursor(listed.queue, listed.name));
    if (cursor.value.starts_with(identity_ + "\n")) found.push_back(std::move(cursor));
  }
  return found;
}

absl::Status Cursor::CheckNotRenamed() const {
  ASSIGN_OR_RETURN(const std::vector<SourceCursor> predecessors, FindPredecessors());
  for (const SourceCursor& old : predecessors) {
    const std::string problem = fmt::format(
        "source {0} of queue {1} has also read {2}. If {3} replaces it, a new start repeats or skips messages; "
        "continue "
        "at its position ({5}) with `penstock source seek {3} --queue {4}`",
        old.name, old.queue, identity_, context_.name(), queue_, old.description);
    if (CountRelays(context_.client(), old.name, old.queue) == 0U) {
      return absl::FailedPreconditionError(
          fmt::format("{}, or start over with `penstock source delete {} --queue {}`", problem, old.name, old.queue));
    }
  }
  return absl::OkStatus();
}

absl::Status Cursor::Unusable(std::string_view why) const {
  return absl::FailedPreconditionError(
      fmt::format("{}; to start over, run `penstock source reset {} --queue {}`", why, context_.name(), queue_));
}

}  // namespace penstock::relay::messages
