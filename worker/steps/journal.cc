#include "worker/steps/journal.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "common/status.h"
#include "worker/run_state.h"

namespace penstock::steps {
namespace {

constexpr size_t kLateStepsMax = 1'000;

}  // namespace

Journal::Journal(TaskContext::Shared& run, TaskContext::Sink& sink, bool has_steps, std::function<void()> on_lease_lost)
    : connection(run, sink, std::move(on_lease_lost)),
      log(connection, has_steps),
      handler_id(run.handler_thread),
      expected(TakeLateSteps(run.context->id())),
      threads{{handler_id, {.id = handler_id, .managed = true}}},
      seen_by(handler_id) {}

absl::Status Journal::Load(const std::string& step) {
  MutexLock load_lock(load_mu_);
  if (loaded_) return *loaded_;
  absl::StatusOr<v1::ReadStepsResponse> stored = connection.ReadSteps(step);
  loaded_ = stored.status();
  if (!stored.ok()) return stored.status();
  log.OnLoad(*stored);
  MutexLock lock(mu);
  races.Load(&*stored);
  history.Load(*std::move(stored));
  return absl::OkStatus();
}

absl::Status Journal::Apply(const std::string& step, v1::ApplyStepRequest& request) {
  if (!request.has_run()) {
    for (std::string& name : failures.Handled()) request.add_handled(std::move(name));
  }
  ++requests;
  absl::StatusOr<v1::ApplyStepResponse> response = Unlocked(mu, [&] { return connection.Apply(step, request); });
  --requests;
  Changed();
  RETURN_IF_ERROR(response.status());
  if (!request.has_poll()) last_poll.reset();
  history.Record(*std::move(response));
  for (const std::string& name : request.handled()) {
    const Failure* const failure = failures.MarkFinal(name);
    if (failure == nullptr) continue;
    if (!failure->loss.empty())
      QueueWarning("inexact-error", "the failure of step " + name + " is final, but " + failure->loss);
  }
  SendWarnings();
  return absl::OkStatus();
}

Participant& Journal::CurrentThread() {
  const pid_t id = CurrentThreadId();
  return threads.try_emplace(id, Participant{.id = id}).first->second;
}

Participant& Journal::Owner(Participant& thread) {
  if (thread.managed || thread.creator == 0 || thread.creator == handler_id) return thread;
  const auto creator = threads.find(thread.creator);
  return creator != threads.end() ? creator->second : thread;
}

void Journal::Changed() {
  ++version;
  if (driver != nullptr) driver->wake.Signal();
  changed.SignalAll();
}

absl::Status Journal::Interruption() {
  RETURN_IF_ERROR(connection.halt_status());
  if (!awaited.empty()) return SuspendedStatus();
  return finished ? absl::CancelledError("the handler has returned") : absl::OkStatus();
}

absl::Status Journal::RejectDivergence() {
  return connection.RejectIf(lossy.step, absl::FailedPreconditionError(
                                             "the replay took another path after this step's failure: " + lossy.loss));
}

absl::Status Journal::FailRace() {
  return connection.Fail(
      absl::AbortedError("the replay took another path at a race with a native timer; use Select or the step's "
                         "timeout, and do not change such code while workflows are running"));
}

void Journal::QueueWarning(const char* code, std::string text) { warnings_.emplace(code, std::move(text)); }

void Journal::SendWarnings() {
  for (const auto& warning : std::exchange(warnings_, {})) {
    Unlocked(mu, [&] { connection.Warn(warning.first, warning.second); });
  }
}

Outcome Journal::Finish(Outcome outcome) {
  {
    MutexLock lock(mu);
    finished = true;
    Changed();
    while (calls > 0) changed.Wait(mu);
    if (!connection.halt_outcome()) outcome = Decide(std::move(outcome));
    SendWarnings();
  }
  if (std::optional<Outcome> halt = connection.halt_outcome()) outcome = *std::move(halt);
  log.OnEnd(!outcome.awaited_steps().empty());
  return outcome;
}

Outcome Journal::Decide(Outcome outcome) {
  const bool failed = (outcome.kind() == Outcome::Kind::kRetry || outcome.kind() == Outcome::Kind::kReject) &&
                      !absl::StrContains(outcome.error().message, SuspendedStatus().message());
  const Failure* const cause = failed ? failures.FindCause(outcome.error()) : nullptr;
  const Participant& handler = threads.at(handler_id);
  // Any other error may be the handler's translation of the suspension.
  const bool overrides_suspension = failed && (handler.joined_failure || outcome.child_failed() ||
                                               failures.any_unhandled() || (cause != nullptr && !handler.suspended));
  if (const auto renamed = failed ? std::nullopt : history.FindReplacement()) {
    QueueWarning("renamed-step", "step " + renamed->first + " started in place of the stored step " + renamed->second +
                                     ", so its work may be repeated; keep step names until started workflows have "
                                     "ended, and put clocks and random values inside steps");
  }
  if (!awaited.empty() && !overrides_suspension) return Suspend(outcome);
  if (const std::string explanation = cause != nullptr ? ExplainPermanent(*cause) : ""; !explanation.empty()) {
    Outcome rejection = Outcome::Reject(outcome.error());
    rejection.error_.message += "; " + explanation;
    rejection.child_failed_ = outcome.child_failed();
    return rejection;
  }
  if (lossy_sequence != 0 && outcome.kind() != Outcome::Kind::kRetry && history.UncalledDelay(lossy_sequence, seen)) {
    return Outcome::FromStatus(RejectDivergence());
  }
  if (outcome.kind() == Outcome::Kind::kDone && races.IsDoubted(seen) && history.UncalledDelay(seen, UINT32_MAX)) {
    return Outcome::FromStatus(FailRace());
  }
  return outcome;
}

Outcome Journal::Suspend(const Outcome& outcome) {
  const std::string first = awaited.front();
  if (!failures.Handled().empty()) {
    v1::ApplyStepRequest request;
    request.mutable_poll()->set_seen(history.known());
    for (const std::string& name : signal_waits) request.mutable_poll()->add_waits(name);
    if (const absl::Status status = Apply(first, request); !status.ok()) return Outcome::FromStatus(status);
  }
  std::string warning;
  if (!late.empty()) {
    warning = "step " + late.begin()->first + " did not start, because the task was already suspended on step " +
              first + "; use Parallel";
    late.insert(expected.begin(), expected.end());
    if (late.size() > expected.size() && late.size() <= kLateStepsMax) {
      RememberLateSteps(connection.context().id(), late);
      return Outcome::Snooze(absl::ZeroDuration());
    }
  } else if (native && outcome.kind() != Outcome::Kind::kSnooze && !threads.at(handler_id).suspended) {
    warning = "the handler has returned, but its task stays suspended on step " + first +
              "; use Select, or cancel the loser of a race with WithStopToken";
  }
  if (!warning.empty()) QueueWarning("busy-branch", warning);
  Outcome suspension(Outcome::Kind::kSnooze);
  suspension.awaited_steps_ = awaited;
  return suspension;
}

ThreadScope::ThreadScope(Journal& journal, pid_t creator) : journal_(journal) {
  MutexLock lock(journal_.mu);
  thread_ = &journal_.CurrentThread();
  thread_->creator = creator;
  if (creator != 0) journal_.threads.try_emplace(creator, Participant{.id = creator});
  thread_->running_since = absl::InfiniteDuration();
  thread_->joined_failure = false;
  outer_ = std::exchange(thread_->place, Participant::Place::kTransit);
  if (outer_ == Participant::Place::kStep) {
    for (OpenStep* step : journal_.open) {
      if (step->thread == thread_) enclosing_ = step;
    }
  }
  if (enclosing_ != nullptr) ++enclosing_->inner_calls;
  journal_.native |= !thread_->managed;
  ++journal_.calls;
  journal_.changed_at = ElapsedNow();
  journal_.Changed();
}

ThreadScope::~ThreadScope() {
  MutexLock lock(journal_.mu);
  thread_->place = outer_;
  if (enclosing_ != nullptr) --enclosing_->inner_calls;
  --journal_.calls;
  journal_.changed_at = ElapsedNow();
  journal_.Changed();
}

}  // namespace penstock::steps
