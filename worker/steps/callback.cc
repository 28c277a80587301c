#include "worker/steps/callback.h"

#include <utility>

#include "client/proto_time.h"

namespace penstock::steps {
namespace {

Outcome ReportedOutcome(const v1::CallbackOutcome& outcome) {
  if (outcome.has_complete()) return Outcome::Done(outcome.complete().data(), outcome.complete().content_type());
  const std::string& message = outcome.has_reject() ? outcome.reject() : outcome.retry();
  HandlerError error = {"callback", message.empty() ? "the callback reported a failure" : message, ""};
  if (outcome.has_reject()) return Outcome::Reject(std::move(error));
  return Outcome::Retry(std::move(error));
}

}  // namespace

absl::StatusOr<v1::OpenCallbackResponse> Callback::Open(TaskContext& context, absl::Duration timeout) {
  Transport* const transport = context.sink_.callback_transport();
  if (transport == nullptr) return absl::FailedPreconditionError("callbacks need a connection to a broker");
  v1::OpenCallbackRequest request;
  request.set_task_id(context.id().ToString());
  request.set_fencing_token(context.fencing_token());
  SetProto(timeout, request.mutable_timeout());
  return transport->Send(request, context.stop_token());
}

std::optional<Outcome> Callback::FindOutcome(TaskContext& context) {
  if (!context.task_.has_steps) return std::nullopt;
  // The timeout matters only if the other worker was lost, and then it ends with this attempt.
  const absl::StatusOr<v1::OpenCallbackResponse> opened = Open(context, absl::Hours(1));
  if (!opened.ok()) return Outcome::Retry({"callback", std::string(opened.status().message()), ""});
  if (opened->has_outcome()) return ReportedOutcome(opened->outcome());
  if (opened->timed_out()) return Outcome::Retry({"callback timeout", "no callback arrived in time", ""});
  return std::nullopt;
}

Outcome Callback::Run(TaskContext& context, absl::Duration timeout, const Start& start,
                      const OnMisconfigured& on_misconfigured) {
  const absl::StatusOr<v1::OpenCallbackResponse> opened = Open(context, timeout);
  if (absl::IsFailedPrecondition(opened.status())) on_misconfigured(opened.status());
  if (!opened.ok()) return Outcome::Retry({"callback", std::string(opened.status().message()), ""});
  if (opened->has_outcome()) return ReportedOutcome(opened->outcome());
  if (opened->timed_out()) {
    return Outcome::Retry({"callback timeout", "no callback arrived within " + absl::FormatDuration(timeout), ""});
  }
  // If a callback arrives before the attempt ends, the broker prefers it to either outcome.
  if (std::optional<Outcome> direct = start(opened->url())) return *std::move(direct);
  Outcome suspension(Outcome::Kind::kSnooze);
  suspension.awaited_steps_.emplace_back("callback");
  return suspension;
}

}  // namespace penstock::steps
