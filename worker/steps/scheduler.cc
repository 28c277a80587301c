#include "worker/steps/scheduler.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "worker/steps/emit.h"
#include "worker/steps/gate.h"

namespace penstock::steps {
namespace {

constexpr absl::Duration kPollInterval = absl::Seconds(1);
// A longer backoff suspends the task.
constexpr absl::Duration kLocalBackoffMax = absl::Seconds(1);
// How long a branch may work outside steps while the step of another branch is parked.
constexpr absl::Duration kBusyBranchMax = absl::Seconds(10);
// The broker includes the results of such a fan-out in batches.
constexpr uint32_t kSmallMapChildren = 100;

bool IsParked(const OpenStep* step) { return step->phase == OpenStep::Phase::kParked; }

// The outcome of a body, and a signal that the wait has taken, reach the handler even after a stop request.
bool IsCancellable(const OpenStep& step) {
  const v1::Step& stored = step.entry->step;
  if (!HasEnded(stored)) return !step.gated || step.kind != v1::STEP_KIND_RUN;
  if (step.kind == v1::STEP_KIND_SIGNAL) return stored.timed_out();
  return step.kind != v1::STEP_KIND_RUN && std::ranges::count(step.signal_cases, stored.winner()) == 0;
}

bool LacksResult(const v1::Step& step) {
  if (step.kind() != v1::STEP_KIND_MAP) return step.result_omitted();
  return step.state() == v1::STEP_STATE_COMPLETED && step.results().empty() && step.children() > 0 &&
         step.children() <= kSmallMapChildren;
}

void Release(Journal& journal, OpenStep& step, absl::Status verdict) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  step.thread->suspended |= IsSuspended(verdict);
  step.thread->place = Participant::Place::kTransit;
  step.phase = OpenStep::Phase::kReleased;
  step.gated = false;
  step.verdict = std::move(verdict);
  step.wake.Signal();
  journal.Changed();
}

// Releases the steps that do not wait for their turn. Returns false if there are none.
bool ReleaseInterrupted(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const uint64_t version = journal.version;
  absl::Status interruption = journal.Interruption();
  if (interruption.ok()) interruption = journal.connection.CheckCancelled();
  const absl::Duration now = ElapsedNow();
  for (OpenStep* step : journal.open) {
    if (!IsParked(step)) continue;
    if (!interruption.ok()) {
      Release(journal, *step, interruption);
    } else if (step->cancelled && IsCancellable(*step)) {
      const bool refused = step->cancelled_from_outside && step->kind != v1::STEP_KIND_RUN;
      Release(journal, *step, refused ? RefuseOutsideStop(journal, *step) : StepCancelledStatus(step->name));
    } else if (step->retry_at <= now) {
      Release(journal, *step, absl::OkStatus());
    }
  }
  return journal.version != version;
}

// Whether no thread can call a step before the next outcome. Stops the run if a branch has prevented that for too long.
bool AllThreadsBlocked(Journal& journal, absl::Duration parked_since) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const absl::Duration now = ElapsedNow();
  bool blocked = true;
  for (const auto& [id, thread] : journal.threads) {
    blocked &= thread.place == Participant::Place::kStep;
    if (thread.place != Participant::Place::kHandler) continue;
    if (now < std::max(thread.in_handler_since, parked_since) + kBusyBranchMax) continue;
    const absl::Status problem = absl::FailedPreconditionError(
        "another branch of Parallel has held up this step for 10 s; move that branch's work into context.Step, and "
        "use Select instead of its timers and locks");
    journal.connection.StopIf(Stop::kInvalidStep, journal.driver->name, problem).IgnoreError();
    journal.Changed();
  }
  return blocked;
}

OpenStep* NextInHistory(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  OpenStep* next = nullptr;
  for (OpenStep* step : journal.open) {
    const uint32_t sequence = step->entry->step.sequence();
    if (sequence == 0 || sequence > journal.history.known()) continue;
    if (next == nullptr || sequence < next->entry->step.sequence()) next = step;
  }
  return next;
}

void Deliver(Journal& journal, OpenStep& step) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  if (!IsParked(&step)) return;
  if (!step.has_result && LacksResult(step.entry->step)) {
    auto batch = Unlocked(journal.mu, [&] { return journal.connection.ReadResultsFrom(step.name); });
    if (batch.ok()) journal.history.RecordResults(*std::move(batch));  // an error has halted the run
    step.has_result = true;
    return journal.Changed();
  }
  step.thread->seen = journal.seen = std::max(journal.seen, step.entry->step.sequence());
  Release(journal, step, absl::OkStatus());
}

// The parked steps that can take a signal, in the order in which they get one.
std::vector<std::string> ListSignalWaits(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  std::vector<std::string> waits;
  for (const OpenStep* step : journal.open) {
    const bool takes_signals = step->kind == v1::STEP_KIND_SIGNAL || step->kind == v1::STEP_KIND_SELECT;
    if (IsParked(step) && takes_signals && !HasEnded(step->entry->step)) waits.push_back(step->name);
  }
  return waits;
}

// For a handler that can only wait for the broker.
void HoldOrSuspend(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  KeepOutput(journal);
  std::vector<std::string> awaited;
  for (const OpenStep* step : journal.open) awaited.push_back(step->name);
  if (journal.history.can_hold() && journal.connection.MayHold()) {
    const uint32_t known = journal.history.known();
    v1::ApplyStepRequest request;
    request.mutable_poll()->set_seen(known);
    request.mutable_poll()->set_hold(true);
    for (const std::string& name : awaited) request.mutable_poll()->add_waits(name);
    journal.Apply(journal.driver->name, request).IgnoreError();  // the run is then halted, or suspends below
    if (journal.history.known() > known || ReleaseInterrupted(journal)) return;
  }
  journal.awaited = std::move(awaited);
  journal.signal_waits = ListSignalWaits(journal);
  journal.Changed();
}

void PollOrSuspend(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  // Such a step is about to park, and belongs in the poll.
  const auto is_starting = [](const OpenStep* step) { return step->phase == OpenStep::Phase::kStarting; };
  if (journal.requests > 0 || std::ranges::any_of(journal.open, is_starting)) return;
  v1::ApplyStepRequest request;
  request.mutable_poll()->set_seen(journal.history.known());
  for (std::string& name : ListSignalWaits(journal)) request.mutable_poll()->add_waits(std::move(name));
  std::string poll = request.poll().SerializeAsString();
  const auto lacks_sequence = [](const OpenStep* step) { return IsParked(step) && HasEnded(step->entry->step); };
  const bool has_news = journal.history.has_gap() || std::ranges::any_of(journal.open, lacks_sequence) ||
                        (journal.history.signal_available() && !request.poll().waits().empty());
  if (!has_news || journal.last_poll == poll) {
    const absl::Duration now = ElapsedNow();
    const auto is_idle = [now](const OpenStep* step) {
      return IsParked(step) && step->retry_at > now + kLocalBackoffMax;
    };
    if (std::ranges::all_of(journal.open, is_idle)) return HoldOrSuspend(journal);
    if (now < journal.polled_at + kPollInterval) return;
  }
  journal.last_poll = std::move(poll);
  if (journal.Apply(journal.driver->name, request).ok()) journal.polled_at = ElapsedNow();  // else the run is halted
}

// Takes the next action for a handler whose threads are all blocked.
void Schedule(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const uint64_t version = journal.version;
  bool any_gated = false;
  for (OpenStep* step : journal.open) {
    if (step->gated && PassesGate(journal, *step, /*all_blocked=*/true)) Release(journal, *step, absl::OkStatus());
    any_gated |= step->gated;
  }
  if (journal.version != version) return;
  OpenStep* const next = NextInHistory(journal);
  const uint32_t reached = next != nullptr ? next->entry->step.sequence() - 1 : any_gated ? UINT32_MAX : journal.seen;
  if (journal.history.FirstUncalled(reached) != nullptr) {
    if (OpenStep* const renamed = RenameWaitOrStop(journal)) Release(journal, *renamed, absl::OkStatus());
  } else if (next != nullptr) {
    Deliver(journal, *next);
  } else {
    PollOrSuspend(journal);
  }
}

absl::Duration TimeToNextTimer(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const absl::Duration now = ElapsedNow();
  absl::Duration next = journal.polled_at + kPollInterval;
  if (next <= now) next = now + kPollInterval;
  for (const OpenStep* step : journal.open) {
    if (IsParked(step)) next = std::min(next, step->retry_at);
  }
  return next - now;
}

// Schedules for all parked steps, until `own` is released.
void Drive(Journal& journal, OpenStep& own) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const absl::Duration parked_since = ElapsedNow();
  while (IsParked(&own)) {
    const uint64_t version = journal.version;
    if (ReleaseInterrupted(journal)) continue;
    if (AllThreadsBlocked(journal, parked_since)) Schedule(journal);
    if (journal.version == version) own.wake.WaitFor(journal.mu, TimeToNextTimer(journal));
  }
}

}  // namespace

absl::Status Park(Journal& journal, OpenStep& step) {
  step.phase = OpenStep::Phase::kParked;
  step.thread->place = Participant::Place::kStep;
  journal.Changed();
  if (journal.driver == nullptr) journal.driver = &step;
  while (IsParked(&step) && journal.driver != &step) step.wake.WaitFor(journal.mu, kPollInterval);
  if (journal.driver == &step) {
    Drive(journal, step);
    const auto successor = std::find_if(journal.open.rbegin(), journal.open.rend(), IsParked);
    journal.driver = successor == journal.open.rend() ? nullptr : *successor;
    journal.Changed();
  }
  return step.verdict;
}

absl::Status StepCancelledStatus(const std::string& step) {
  return absl::CancelledError("the handler cancelled step " + step);
}

absl::Status RefuseOutsideStop(Journal& journal, const OpenStep& step) {
  return journal.connection.StopIf(
      Stop::kInvalidStep, step.name,
      absl::FailedPreconditionError("only another branch of Parallel, outside its steps, can cancel a wait in every "
                                    "run; use Select with SelectCase::After instead of a stop token"));
}

}  // namespace penstock::steps
