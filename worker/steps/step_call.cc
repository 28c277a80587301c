#include "worker/steps/step_call.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/strip.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "client/trace_context.h"
#include "common/status.h"
#include "common/unavailable_result.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "worker/steps/emit.h"
#include "worker/steps/scheduler.h"

namespace penstock::steps {
namespace {

constexpr size_t kNameBytesMax = 256;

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

StepCall::StepCall(Journal& journal, const std::string& name, v1::StepKind kind, const StopScope& stop,
                   std::vector<std::string> signal_cases)
    : journal_(journal), scope_(journal, stop.creator), on_stop_(stop.token, [&journal] {
        MutexLock lock(journal.mu);
        journal.Changed();
      }) {
  open_.name = name;
  open_.kind = kind;
  open_.stop = stop.token;
  open_.thread = &scope_.thread();
  open_.signal_cases = std::move(signal_cases);
}

StepCall::~StepCall() {
  if (open_.entry == nullptr) return;
  MutexLock lock(journal_.mu);
  open_.thread->place = Participant::Place::kTransit;
  open_.entry->returned = true;
  v1::Step().Swap(&open_.entry->step);
  journal_.open.erase(position_);
}

bool StepCall::IsLastDefer() {
  return open_.kind == v1::STEP_KIND_DEFER && !journal_.finished && journal_.awaited.empty() &&
         journal_.connection.context().cancelled();
}

absl::Status StepCall::CheckMayStart() {
  if (IsLastDefer()) return absl::OkStatus();
  if (!journal_.awaited.empty() && !std::exchange(open_.thread->suspended, true)) {
    journal_.late[name()] = ElapsedNow() - journal_.seen_at;
  }
  RETURN_IF_ERROR(journal_.Interruption());
  return journal_.connection.CheckCancelled();
}

absl::Status StepCall::Begin() {
  MutexLock lock(journal_.mu);
  journal_.step_called = true;
  if (journal_.starting_branches.erase(open_.thread->path) > 0) journal_.Changed();
  // After Parallel, a thread can be suspended and still handle the error of another branch.
  if (open_.thread->suspended) journal_.failures.OnStep(journal_.Owner(*open_.thread));
  RETURN_IF_ERROR(CheckMayStart());
  RETURN_IF_ERROR(RejectIf(CheckStepName(name())));
  RETURN_IF_ERROR(Unlocked(journal_.mu, [&] { return journal_.Load(name()); }));
  RETURN_IF_ERROR(Claim());
  if (!stored_) RETURN_IF_ERROR(FollowStoredPath());
  if (!stop().stop_requested()) {
    if (IsPending(step_)) AwaitCancelledBodies();
    journal_.failures.OnStep(journal_.Owner(*open_.thread));
  } else if (IsPending(step_) && open_.kind != v1::STEP_KIND_RUN) {
    return StepCancelledStatus(name());
  }
  RETURN_IF_ERROR(CheckMayStart());
  KeepOutput(journal_);
  open_.thread->place = Participant::Place::kStep;
  journal_.Changed();
  return absl::OkStatus();
}

absl::Status StepCall::Claim() {
  if (journal_.history.WasCalled(name())) {
    return RejectIf(absl::InvalidArgumentError("the name is used twice in one run; give each step a unique name"));
  }
  stored_ = journal_.history.Contains(name());
  open_.entry = &journal_.history.Claim(name(), open_.kind, journal_.seen);
  position_ = journal_.open.insert(journal_.open.end(), &open_);
  step_ = open_.entry->step;
  journal_.native |= stop().stop_possible();
  journal_.Changed();

  open_.origin.set_after_sequence(journal_.seen);
  // A missing delay tells replays that the call comes from a thread that they know.
  // A replay skips the time of earlier steps, so a timer that began before them takes longer.
  const absl::Duration now = ElapsedNow();
  const absl::Duration delay = now - (journal_.races.EarlierTimerIsDue(now) ? journal_.started_at : journal_.seen_at);
  if (journal_.native || (journal_.threads.size() > 1 && delay > kReplayGrace / 4)) {
    SetProto(std::max(delay, absl::Milliseconds(1)), open_.origin.mutable_delay());
  }
  Unlocked(journal_.mu, [&] { stored_ ? journal_.log.OnStoredStep(step_) : journal_.log.OnNewStep(); });
  if (step_.kind() == open_.kind) return absl::OkStatus();
  return RejectIf(absl::FailedPreconditionError(fmt::format(
      "its kind changed from {} to {}; give the new step another name", KindName(step_.kind()), KindName(open_.kind))));
}

// Earlier runs may have called other steps in place of this new one: because they had cancelled it, had caught
// another exception, or had seen another winner of a race with a native timer.
absl::Status StepCall::FollowStoredPath() {
  const uint32_t lossy = journal_.lossy_sequence;
  const uint32_t seen = journal_.seen;
  const absl::Duration start = ElapsedNow();
  // In a stalled replay, even a long timer can beat a stored outcome.
  const bool stalled = journal_.native && open_.thread->managed && start > journal_.seen_at + 2 * kReplayGrace;
  const bool raced = lossy == 0 && (stalled || journal_.races.IsDoubted(seen));
  if (lossy == 0 && !raced && (!stop().stop_possible() || journal_.gate_expired)) return absl::OkStatus();
  while (const std::optional<absl::Duration> delay =
             journal_.history.UncalledDelay(raced ? seen : lossy, raced ? UINT32_MAX : seen)) {
    if (stop().stop_requested()) break;
    const bool alone = *delay == absl::ZeroDuration() && journal_.threads.size() == 1;
    const absl::Duration left = start + *delay + kReplayGrace - ElapsedNow();
    if (alone || left <= absl::ZeroDuration()) {
      if (lossy != 0) return journal_.RejectDivergence();
      if (raced) return journal_.FailRace();
      journal_.gate_expired = !alone;
      break;
    }
    RETURN_IF_ERROR(CheckMayStart());
    journal_.changed.WaitFor(journal_.mu, std::min(left, kReplayGrace));
  }
  return absl::OkStatus();
}

// Lets the bodies that the handler has cancelled store their failures first.
void StepCall::AwaitCancelledBodies() {
  if (!journal_.native) return;
  const auto is_ending = [](const OpenStep* step) {
    return step->kind == v1::STEP_KIND_RUN && step->stop.stop_requested() && !step->ignores_stop &&
           (step->phase != OpenStep::Phase::kParked || IsPending(step->entry->step)) && step->inner_calls == 0;
  };
  const absl::Duration deadline = ElapsedNow() + kReplayGrace;
  while (!stop().stop_requested() && std::any_of(journal_.open.begin(), journal_.open.end(), is_ending)) {
    if (journal_.changed.WaitFor(journal_.mu, deadline - ElapsedNow())) continue;
    for (OpenStep* step : journal_.open) step->ignores_stop |= is_ending(step);
  }
}

absl::Status StepCall::Apply(v1::ApplyStepRequest& request) {
  request.set_name(name());
  *request.mutable_origin() = open_.origin;
  MutexLock lock(journal_.mu);
  // A body has already had its effect, so its outcome is stored even if another thread has ended the run.
  if (request.has_run() && open_.thread->suspended) return SuspendedStatus();
  if (!request.has_run() && !IsLastDefer()) RETURN_IF_ERROR(journal_.Interruption());
  if (request.has_run() && !request.run().has_error()) KeepOutput(journal_);
  open_.phase = OpenStep::Phase::kStarting;
  open_.thread->place = Participant::Place::kStep;
  RETURN_IF_ERROR(journal_.Apply(name(), request));
  if (IsPending(step_) && !request.has_start() && !request.run().has_error()) journal_.connection.OnAttemptsReset();
  open_.has_result = request.has_run();
  step_ = open_.entry->step;
  return absl::OkStatus();
}

absl::Status StepCall::EnterBody() {
  MutexLock lock(journal_.mu);
  const bool concurrent = journal_.native || journal_.threads.size() > 1;
  if (open_.kind == v1::STEP_KIND_RUN &&
      ((concurrent && !step_.has_origin()) || !journal_.failures.Handled().empty())) {
    v1::ApplyStepRequest request;
    request.mutable_start();
    RETURN_IF_ERROR(Unlocked(journal_.mu, [&] { return Apply(request); }));
  }
  open_.phase = OpenStep::Phase::kInBody;
  open_.thread->place = Participant::Place::kStep;
  journal_.Changed();
  return absl::OkStatus();
}

absl::Status StepCall::AwaitBackoff() {
  const absl::Duration delay = FromProto(step_.retry_delay());
  if (delay <= absl::ZeroDuration()) return absl::OkStatus();
  MutexLock lock(journal_.mu);
  open_.retry_at = ElapsedNow() + delay;
  const absl::Status status = Park(journal_, open_);
  open_.retry_at = absl::InfiniteDuration();
  return status == StepCancelledStatus(name()) ? absl::OkStatus() : status;
}

absl::Status StepCall::AwaitOutcome(absl::Duration hold) {
  const bool completed_here =
      step_.state() == v1::STEP_STATE_COMPLETED && (open_.has_result || open_.kind == v1::STEP_KIND_DEFER);
  {
    MutexLock lock(journal_.mu);
    if (hold > absl::ZeroDuration()) open_.hold_until = ElapsedNow() + hold;
    if (absl::Status status = Park(journal_, open_); !status.ok()) {
      // The handler of a cancelled run must learn of a finished step, to defer its compensation.
      const bool cancelled = !IsSuspended(status) && journal_.connection.context().cancelled();
      return completed_here && cancelled ? absl::OkStatus() : status;
    }
    step_.Swap(&open_.entry->step);
  }
  journal_.log.OnOutcome(step_.sequence());
  return absl::OkStatus();
}

absl::Status StepCall::AwaitSuccess() {
  RETURN_IF_ERROR(AwaitOutcome());
  if (step_.state() == v1::STEP_STATE_COMPLETED) return absl::OkStatus();
  absl::Status failure = ChildFailedStatus(name(), step_.task_id(), step_.error());
  NoteFailure(std::string(failure.message()), "", /*replayed=*/false);
  return failure;
}

void StepCall::NoteFailure(std::string message, std::string loss, bool replayed) {
  Failure failure{name(), std::move(message), std::move(loss), step_.handled(), step_.attempts()};
  MutexLock lock(journal_.mu);
  if (replayed && !failure.loss.empty()) {
    journal_.lossy = failure;
    journal_.lossy_sequence = step_.sequence();
  }
  const Participant& owner = journal_.Owner(*open_.thread);
  journal_.failures.Add(std::move(failure), owner, &owner == open_.thread);
}

absl::Status ChildFailedStatus(const std::string& step, const std::string& task_id, const v1::TaskError& error) {
  return ChildFailedStatus({step, TaskId::Parse(task_id).value_or(TaskId()), error.type(), error.message()});
}

absl::Status FillChild(NewTask task, Connection& connection, v1::TaskSpec* spec) {
  if (task.queue.empty()) task.queue = connection.context().queue();
  RETURN_IF_ERROR(connection.ApplyMiddleware(task));
  RETURN_IF_ERROR(RejectCallOptions(task));
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), spec));
  RETURN_IF_ERROR(PropagateTrace(CurrentTrace(), spec->mutable_headers()));
  return absl::OkStatus();
}

StepValue TakeValue(v1::StepValue* value) { return {std::move(*value->mutable_data()), value->content_type()}; }

absl::StatusOr<StepValue> TakeChildValue(const std::string& step, v1::StepValue* value) {
  if (!IsUnavailableResult(value->content_type())) return TakeValue(value);
  return absl::FailedPreconditionError("a child of step " + step + " completed, but its result is unavailable");
}

}  // namespace penstock::steps
