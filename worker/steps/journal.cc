#include "worker/steps/journal.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::steps {
namespace {

constexpr absl::Duration kOldBrokerSnooze = absl::Seconds(30);
constexpr size_t kNameBytesMax = 256;
constexpr char kErrorType[] = "step";

// Unlike std::thread::id, it is never reused.
uint64_t ThreadNumber() {
  static std::atomic<uint64_t> next = 0;
  thread_local const uint64_t number = next++;
  return number;
}

// The broker checks the name too, but only after the step's body has run.
absl::Status CheckStepName(const std::string& name) {
  if (!name.empty() && name.size() <= kNameBytesMax && name.front() != '$' && IsUtf8(name) &&
      std::none_of(name.begin(), name.end(), absl::ascii_iscntrl)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "the name must be 1 to 256 bytes of UTF-8, without control characters or a leading '$'");
}

std::string KindName(v1::StepKind kind) {
  return absl::AsciiStrToLower(absl::StripPrefix(v1::StepKind_Name(kind), "STEP_KIND_"));
}

}  // namespace

absl::Status ChildFailedStatus(const std::string& step, const std::string& task_id, const v1::TaskError& error) {
  return ChildFailedStatus({step, TaskId::Parse(task_id).value_or(TaskId()), error.type(), error.message()});
}

Journal::Journal(TaskContext& context, Transport& transport, std::thread::id handler_thread,
                 std::function<void()> on_lease_lost)
    : context_(context),
      transport_(transport),
      handler_thread_(handler_thread),
      on_lease_lost_(std::move(on_lease_lost)) {}

template <class Request>
auto Journal::Send(const std::string& name, Request request) {
  request.set_task_id(context_.id().ToString());
  request.set_fencing_token(context_.fencing_token());
  auto response = transport_.Send(request, context_.stop_token());
  if (!response.ok()) response = OnCallFailed(name, response.status());
  return response;
}

absl::Status Journal::OnCallFailed(const std::string& name, const absl::Status& status) {
  if (absl::IsUnimplemented(status)) {
    const std::string reason = "the broker does not support durable steps; snoozing for " +
                               absl::FormatDuration(kOldBrokerSnooze) + " until it is upgraded";
    LogFor("worker").warn("{} task={}", reason, context_.id().ToString());
    context_.Log(reason);
    return Halt(SuspendedStatus(), Outcome::Snooze(kOldBrokerSnooze));
  }
  if (absl::IsAborted(status)) on_lease_lost_();
  RETURN_IF_ERROR(CheckCancelled());
  if (absl::IsInvalidArgument(status) || absl::IsFailedPrecondition(status)) {
    return RejectIf(name, status);
  }
  const absl::Status error = Annotate(status, "step " + name);
  return Halt(error, Outcome::Retry({kErrorType, std::string(error.message()), ""}));
}

absl::Status Journal::Halt(absl::Status status, Outcome outcome) {
  MutexLock lock(mu_);
  if (!halt_outcome_) {
    halt_status_ = std::move(status);
    halt_outcome_ = std::move(outcome);
  }
  return halt_status_;
}

absl::Status Journal::CheckCancelled() {
  if (!context_.cancelled()) return absl::OkStatus();
  return Halt(absl::CancelledError("the run was cancelled"), Outcome::Cancelled());
}

absl::Status Journal::RejectIf(const std::string& name, const absl::Status& problem) {
  if (problem.ok()) return problem;
  const absl::Status error = Annotate(problem, "step " + name);
  return Halt(error, Outcome::Reject({kErrorType, std::string(error.message()), ""}));
}

absl::Status Journal::CheckMayContinue() {
  MutexLock lock(mu_);
  RETURN_IF_ERROR(halt_status_);
  return suspended_threads_.contains(ThreadNumber()) ? SuspendedStatus() : absl::OkStatus();
}

absl::StatusOr<v1::Step> Journal::TakeStored(const std::string& name) {
  MutexLock lock(stored_mu_);
  RETURN_IF_ERROR(CheckMayContinue());
  if (!stored_) {
    ASSIGN_OR_RETURN(v1::ReadStepsResponse response, Send(name, v1::ReadStepsRequest()));
    stored_.emplace();
    for (v1::Step& step : *response.mutable_steps()) {
      if (step.state() != v1::STEP_STATE_PENDING) (*stored_)[step.name()].Swap(&step);
    }
  }
  if (auto node = stored_->extract(name)) return std::move(node.mapped());
  v1::Step pending;
  pending.set_state(v1::STEP_STATE_PENDING);
  return pending;
}

absl::StatusOr<v1::Step> Journal::Begin(const std::string& name, v1::StepKind kind) {
  RETURN_IF_ERROR(CheckMayContinue());
  bool is_duplicate = false;
  {
    MutexLock lock(mu_);
    // Other threads are independent branches. The handler's thread starts and joins them, so it is ordered with all.
    if (handler_suspended_ || (!awaited_.empty() && std::this_thread::get_id() == handler_thread_)) {
      return SuspendedStatus();
    }
    is_duplicate = !used_names_.insert(name).second;
  }
  RETURN_IF_ERROR(RejectIf(name, CheckStepName(name)));
  if (is_duplicate) {
    return RejectIf(name,
                    absl::InvalidArgumentError("the name is used twice in one run; give each step a unique name"));
  }
  ASSIGN_OR_RETURN(v1::Step step, TakeStored(name));
  RETURN_IF_ERROR(CheckCancelled());
  if (step.state() == v1::STEP_STATE_PENDING || step.kind() == kind) return step;
  return RejectIf(
      name, absl::FailedPreconditionError(fmt::format("its kind changed from {} to {}; give the new step another name",
                                                      KindName(step.kind()), KindName(kind))));
}

absl::StatusOr<v1::Step> Journal::Apply(const std::string& name, v1::ApplyStepRequest request) {
  RETURN_IF_ERROR(CheckMayContinue());
  request.set_name(name);
  ASSIGN_OR_RETURN(v1::ApplyStepResponse response, Send(name, std::move(request)));
  return std::move(*response.mutable_step());
}

absl::Status Journal::Await(const v1::Step& step) {
  if (step.state() == v1::STEP_STATE_COMPLETED) return absl::OkStatus();
  if (step.state() != v1::STEP_STATE_RUNNING) return ChildFailedStatus(step.name(), step.task_id(), step.error());
  {
    MutexLock lock(mu_);
    awaited_.push_back(step.name());
  }
  return SuspendThread();
}

absl::Status Journal::SuspendThread() {
  MutexLock lock(mu_);
  suspended_threads_.insert(ThreadNumber());
  handler_suspended_ |= std::this_thread::get_id() == handler_thread_;
  return SuspendedStatus();
}

absl::StatusOr<v1::ReadStepResultsResponse> Journal::ReadResults(const std::string& name, uint32_t offset) {
  RETURN_IF_ERROR(CheckCancelled());
  v1::ReadStepResultsRequest request;
  request.set_step(name);
  request.set_offset(offset);
  return Send(name, std::move(request));
}

void Journal::OnBodyFailed() {
  MutexLock lock(mu_);
  body_failed_ = true;
}

void Journal::DeferFailure(v1::ApplyStepRequest request) {
  MutexLock lock(mu_);
  failures_.push_back(std::move(request));
}

Outcome Journal::Finish(Outcome outcome) {
  Outcome decided = Decide(std::move(outcome));
  if (decided.awaited_steps_.empty()) return decided;
  std::vector<v1::ApplyStepRequest> failures;
  {
    MutexLock lock(mu_);
    failures.swap(failures_);
  }
  for (const v1::ApplyStepRequest& request : failures) {
    if (!Send(request.name(), request).ok()) return Decide(std::move(decided));  // the failed call has halted the run
  }
  return decided;
}

Outcome Journal::Decide(Outcome outcome) {
  MutexLock lock(mu_);
  if (halt_outcome_) return *halt_outcome_;
  if (awaited_.empty() || outcome.child_failed()) return outcome;
  const bool failed = outcome.kind() == Outcome::Kind::kRetry || outcome.kind() == Outcome::Kind::kReject;
  if (failed && body_failed_ && !absl::StrContains(outcome.error().message, SuspendedStatus().message()))
    return outcome;
  Outcome suspension(Outcome::Kind::kSnooze);
  suspension.awaited_steps_ = awaited_;
  return suspension;
}

}  // namespace penstock::steps
