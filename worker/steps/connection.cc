#include "worker/steps/connection.h"

#include <utility>

#include "client/middleware/apply.h"
#include "client/proto_time.h"
#include "common/clock.h"
#include "common/status.h"
#include "worker/run_state.h"

namespace penstock::steps {
namespace {

constexpr char kErrorType[] = "step";

}  // namespace

Connection::Connection(TaskContext::Shared& run, TaskContext::Sink& sink, std::function<void()> on_lease_lost)
    : run_(run),
      context_(*run.context),
      sink_(sink),
      transport_(*sink.step_transport()),
      on_lease_lost_(std::move(on_lease_lost)) {}

worker_output::Writer* Connection::output() { return OutputWriterOf(run_); }

template <class Request>
auto Connection::Send(const std::string& step, Request& request) {
  request.set_task_id(context_.id().ToString());
  request.set_fencing_token(context_.fencing_token());
  auto response = transport_.Send(request, context_.stop_token());
  if (!response.ok()) response = OnCallFailed(step, response.status());
  return response;
}

absl::StatusOr<v1::ReadStepsResponse> Connection::ReadSteps(const std::string& step) {
  v1::ReadStepsRequest request;
  request.set_ordered(true);
  return Send(step, request);
}

absl::StatusOr<v1::ReadStepsResponse> Connection::ReadResultsFrom(const std::string& step) {
  v1::ReadStepsRequest request;
  request.set_ordered(true);
  request.set_results_from(step);
  return Send(step, request);
}

absl::StatusOr<v1::ReadStepResultsResponse> Connection::ReadChildren(const std::string& step, uint32_t offset) {
  RETURN_IF_ERROR(CheckCancelled());
  v1::ReadStepResultsRequest request;
  request.set_step(step);
  request.set_offset(offset);
  return Send(step, request);
}

absl::StatusOr<v1::ApplyStepResponse> Connection::Apply(const std::string& step, v1::ApplyStepRequest& request) {
  // A cleanup is registered even if the output has failed.
  worker_output::Writer* const writer = output();
  if (const auto failure = writer != nullptr ? writer->Flush(step) : std::nullopt; failure && !request.has_deferred()) {
    return Halt(failure->status, failure->outcome);
  }
  auto response = request.poll().hold() ? Hold(step, request) : Send(step, request);
  if (response.ok() && response->has_run_timeout()) {
    const absl::Duration timeout = FromProto(response->run_timeout());
    run_.restarted_deadline_nanos = absl::ToInt64Nanoseconds(ElapsedNow() + timeout);
    sink_.OnRunTimeoutRestarted(context_.id(), context_.fencing_token(), timeout);
  }
  return response;
}

absl::StatusOr<v1::ApplyStepResponse> Connection::Hold(const std::string& step, v1::ApplyStepRequest& request) {
  request.set_task_id(context_.id().ToString());
  request.set_fencing_token(context_.fencing_token());
  std::stop_source source;
  const auto request_stop = [&source] { source.request_stop(); };
  const std::stop_callback on_cancel(context_.stop_token(), request_stop);
  const std::stop_callback on_drain(sink_.drain_token(), request_stop);
  auto response = transport_.Send(request, source.get_token());
  if (absl::IsAborted(response.status())) return OnCallFailed(step, response.status());
  return response;
}

absl::Status Connection::OnCallFailed(const std::string& step, const absl::Status& status) {
  if (absl::IsAborted(status)) on_lease_lost_();
  RETURN_IF_ERROR(CheckCancelled());
  if (absl::IsInvalidArgument(status)) return StopIf(Stop::kInvalidStep, step, status);
  if (absl::IsFailedPrecondition(status)) return StopIf(Stop::kMismatch, step, status);
  return Fail(Annotate(status, "step " + step));
}

void Connection::FlushCosts() {
  worker_output::RunCosts* costs = nullptr;
  {
    MutexLock lock(run_.mu);
    costs = run_.costs.get();
  }
  if (costs != nullptr) costs->Finish(context_, ElapsedNow());
}

absl::Status Connection::ApplyMiddleware(NewTask& child) {
  const absl::Status status = enqueue_chain::Apply(sink_.enqueue_middleware(), child);
  return status.ok() ? status : Halt(status);
}

absl::Status Connection::Fail(const absl::Status& error) {
  return Halt(error, Outcome::Retry({kErrorType, std::string(error.message()), ""}));
}

absl::Status Connection::StopIf(Stop::Reason reason, const std::string& step, const absl::Status& problem) {
  return problem.ok() ? problem : Halt(StoppedStatus(reason, step, problem));
}

absl::Status Connection::ReleaseForDrain() {
  return Halt(absl::CancelledError("the worker is draining; return this status from the handler"), Outcome::Release());
}

absl::Status Connection::CheckCancelled() {
  if (!context_.cancelled()) return absl::OkStatus();
  return Halt(absl::CancelledError("the run was cancelled"), Outcome::Cancelled());
}

absl::Status Connection::Halt(absl::Status status, Outcome outcome) {
  MutexLock lock(mu_);
  // An invalid step may have had an effect, which the replay after a drain or a mismatch would repeat.
  const bool replays = halt_outcome_ && (halt_outcome_->kind() == Outcome::Kind::kRelease ||
                                         halt_outcome_->stop().reason == Stop::kMismatch);
  if (!halt_outcome_ || (replays && outcome.stop().reason == Stop::kInvalidStep)) {
    halt_status_ = std::move(status);
    halt_outcome_ = std::move(outcome);
  }
  return halt_status_;
}

absl::Status Connection::halt_status() {
  MutexLock lock(mu_);
  return halt_status_;
}

std::optional<Outcome> Connection::halt_outcome() {
  MutexLock lock(mu_);
  return halt_outcome_;
}

void Connection::Log(std::string line) { sink_.OnLog(context_.id(), context_.fencing_token(), std::move(line)); }

}  // namespace penstock::steps
