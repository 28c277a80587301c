#include "broker/engine/commit_writer.h"

#include <utility>
#include <variant>

#include "common/logging.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {

absl::Status OutcomeUnknown(const absl::Status& cause) {
  return absl::UnavailableError(ToAbsl(fmt::format(
      "the broker could not commit the request: {}; the outcome is unknown, so retry with the same request id",
      ToStd(cause.message()))));
}

void FailEffects(const absl::Status& status, Effects* effects) {
  for (Reply& reply : effects->replies) {
    reply.status = status;
    reply.value = std::monostate();
  }
  for (SessionMessage& message : effects->session_messages) {
    const Ticket stream = message.stream;
    message = SessionMessage();
    message.stream = stream;
    message.end = status;
  }
  for (WatchEvent& event : effects->watch_events) event.status = status;
  effects->task_events.clear();  // an end that may not be stored has not come yet
}

CommitWriter::CommitWriter(CommitLog& log, EffectReceiver& receiver, std::function<void(absl::Status)> on_failure)
    : log_(log), receiver_(receiver), on_failure_(std::move(on_failure)) {}

void CommitWriter::Write(CoreBatch& batch, absl::FunctionRef<void(const Written&)> tell) {
  Written written;
  if (failure_.ok()) {
    if (absl::Status status = log_.Commit(batch, &written); !status.ok()) Fail(status, batch.sequence);
  }
  tell(written);
  if (!failure_.ok()) FailEffects(OutcomeUnknown(failure_), &batch.effects);
  if (!batch.effects.empty()) receiver_.Release(std::move(batch.effects));
}

bool CommitWriter::Rest() {
  const absl::Status status = log_.Rest();
  if (!status.ok()) Fail(status, 0);
  return status.ok();
}

void CommitWriter::Fail(const absl::Status& status, uint64_t sequence) {
  failure_ = status;
  // Aborted is how every term of a cluster's leader may end.
  LogFor("engine").log(absl::IsAborted(status) ? spdlog::level::warn : spdlog::level::err,
                       "commit failed sequence={} error=\"{}\"", sequence, ToStd(status.message()));
  on_failure_(status);
}

}  // namespace penstock::broker
