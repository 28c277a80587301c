#include "worker/steps/scheduler.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "worker/steps/emit.h"
#include "worker/steps/observer.h"

namespace penstock::steps {
namespace {

constexpr absl::Duration kPollInterval = absl::Seconds(1);
// A longer backoff suspends the task.
constexpr absl::Duration kLocalBackoffMax = absl::Seconds(1);
// How long a paused thread delays the next outcome, because it may be polling futures.
constexpr absl::Duration kPauseBeforeOutcome = absl::Milliseconds(50);
// Threads do not report that they block, so the scheduler looks at them at growing intervals.
constexpr absl::Duration kLookIntervalMin = absl::Microseconds(100);
constexpr absl::Duration kLookIntervalMax = absl::Milliseconds(50);
// The broker includes the results of such a fan-out in batches.
constexpr uint32_t kSmallMapChildren = 100;

bool IsParked(const OpenStep* step) { return step->phase == OpenStep::Phase::kParked; }

bool CanTakeSignal(const OpenStep& step) {
  return (step.kind == v1::STEP_KIND_SIGNAL || step.kind == v1::STEP_KIND_SELECT) && !HasEnded(step.entry->step);
}

// The outcome of a body, and a signal that the wait has taken, reach the handler even after a stop request.
bool IsCancellable(const OpenStep& step) {
  const v1::Step& stored = step.entry->step;
  if (!HasEnded(stored)) return true;
  if (step.kind == v1::STEP_KIND_SIGNAL) return stored.timed_out();
  return step.kind != v1::STEP_KIND_RUN && step.kind != v1::STEP_KIND_DEFER &&
         std::count(step.signal_cases.begin(), step.signal_cases.end(), stored.winner()) == 0;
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
  step.verdict = std::move(verdict);
  step.wake.Signal();
  journal.Changed();
}

// Releases the steps that do not wait for their turn. Returns false if there are none.
bool ReleaseInterrupted(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const uint64_t version = journal.version;
  const bool interrupted = !journal.Interruption().ok();
  const absl::Duration now = ElapsedNow();
  for (OpenStep* step : journal.open) {
    if (!IsParked(step)) continue;
    if (interrupted) {
      Release(journal, *step, journal.Interruption());
    } else if (step->stop.stop_requested() && IsCancellable(*step)) {
      Release(journal, *step, StepCancelledStatus(step->name));
    } else if (step->retry_at <= now) {
      Release(journal, *step, absl::OkStatus());
    }
  }
  return journal.version != version;
}

OpenStep* NextInHistory(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  OpenStep* next = nullptr;
  for (OpenStep* step : journal.open) {
    const uint32_t sequence = step->entry->step.sequence();
    if (sequence == 0 || sequence > journal.history.known()) continue;
    if (!IsParked(step) && step->phase != OpenStep::Phase::kStarting) continue;
    if (next == nullptr || sequence < next->entry->step.sequence()) next = step;
  }
  return next;
}

Races::Moment MomentOf(Journal& journal, const NativeWaits& waits, const v1::Step* outcome)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  return {outcome, journal.seen, waits, journal.started_at, journal.changed_at, ElapsedNow()};
}

bool Proceeds(Journal& journal, Races::Verdict verdict, const OpenStep& step)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  if (verdict == Races::Verdict::kUnsure) {
    journal.QueueWarning("native-timer", "runs may disagree on whether step " + step.name +
                                             " beat a native timer, a polling loop or work outside steps; use Select "
                                             "or the step's timeout, and move other work into steps");
  }
  return verdict != Races::Verdict::kHold;
}

// Returns true if it has released the lock to store a marker.
bool StoreRaceMarker(Journal& journal, const Races::Moment& moment, const OpenStep& step)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  v1::ApplyStepRequest marker;
  if (Proceeds(journal, journal.races.Record(moment, &marker), step)) return false;
  journal.Apply(marker.name(), marker).IgnoreError();  // an error has halted the run
  return true;
}

// The replay gate: whether the handler has called the steps that earlier runs called up to this point of the history.
bool HasCaughtUp(Journal& journal, uint32_t sequence) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  if (journal.gate_expired) return true;
  const std::optional<absl::Duration> delay = journal.history.UncalledDelay(0, sequence);
  if (!delay) return true;
  const bool overdue = ElapsedNow() > journal.changed_at + *delay + kReplayGrace;
  // Without a delay, the calls came from managed threads. If those are all in steps, the code has changed.
  const auto in_step = [](const auto& entry) { return entry.second.place == Participant::Place::kStep; };
  if (*delay == absl::ZeroDuration() && std::all_of(journal.threads.begin(), journal.threads.end(), in_step))
    return true;
  journal.gate_expired = overdue;
  return journal.gate_expired;
}

bool HasReacted(Journal& journal, Activity activity) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  return activity == Activity::kWaiting ||
         (activity == Activity::kPaused && ElapsedNow() > journal.seen_at + kPauseBeforeOutcome);
}

void ReadResult(Journal& journal, OpenStep& step) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  auto batch = Unlocked(journal.mu, [&] { return journal.connection.ReadResultsFrom(step.name); });
  if (batch.ok()) journal.history.RecordResults(*std::move(batch));  // an error has halted the run
  step.has_result = true;
  journal.Changed();
}

void Deliver(Journal& journal, HandlerObserver& observer, OpenStep& step) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  if (!IsParked(&step) || (!step.stop.stop_requested() && ElapsedNow() < step.hold_until)) return;
  const v1::Step& stored = step.entry->step;
  const uint32_t sequence = stored.sequence();
  if (!step.has_result && LacksResult(stored)) return ReadResult(journal, step);
  if (!HasCaughtUp(journal, sequence - 1)) return;
  const bool continues_sequence = step.thread->id == journal.seen_by && sequence == journal.seen + 1 &&
                                  stored.state() == v1::STEP_STATE_COMPLETED && !step.stop.stop_possible() &&
                                  !journal.failures.any_open();
  const bool may_race = journal.native && journal.threads.size() > 1;
  if (!continues_sequence || may_race) {
    const Activity activity = observer.Observe(journal);
    if (continues_sequence ? activity == Activity::kRunning : !HasReacted(journal, activity)) return;
  }
  const Races::Moment moment = MomentOf(journal, may_race ? observer.waits() : NativeWaits(), &stored);
  if (may_race && (!Proceeds(journal, journal.races.Replay(moment), step) || StoreRaceMarker(journal, moment, step)))
    return;
  journal.races.OnDelivery(moment);
  journal.seen = std::max(journal.seen, sequence);
  journal.seen_at = ElapsedNow();
  journal.seen_by = step.thread->id;
  step.thread->seen = journal.seen;
  if (!step.thread->managed) journal.last_race = journal.seen;
  Release(journal, step, absl::OkStatus());
}

// The parked steps, in the order in which they get signals. Those of managed threads are certainly in use. Among the
// others, an older one may have lost a race.
std::vector<const OpenStep*> ListParked(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  std::multimap<uint32_t, const OpenStep*, std::greater<>> ranked;
  for (const OpenStep* step : journal.open) {
    if (IsParked(step)) ranked.emplace(step->thread->managed ? UINT32_MAX : step->origin.after_sequence(), step);
  }
  std::vector<const OpenStep*> parked;
  for (const auto& [rank, step] : ranked) parked.push_back(step);
  return parked;
}

// A wait that may have lost a race takes no signal until the handler is idle or begins another race.
std::vector<std::string> ListSignalWaits(Journal& journal, bool idle) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const auto is_overtaken = [last_race = journal.last_race](const OpenStep* step) {
    return !step->thread->managed && !step->stop.stop_possible() && step->origin.after_sequence() < last_race;
  };
  const bool racing = std::any_of(journal.open.begin(), journal.open.end(), [&](const OpenStep* step) {
    return !step->thread->managed && !(IsParked(step) && is_overtaken(step));
  });
  std::vector<std::string> waits;
  for (const OpenStep* step : ListParked(journal)) {
    if (CanTakeSignal(*step) && (idle || racing || !is_overtaken(step))) waits.push_back(step->name);
  }
  return waits;
}

// Whether the handler can only wait for the broker.
bool IsIdle(Journal& journal, Activity activity) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  const absl::Duration now = ElapsedNow();
  if (activity == Activity::kPaused && now < journal.changed_at + kPauseBeforeSuspension) return false;
  for (const auto& [name, delay] : journal.expected) {
    if (!journal.history.WasCalled(name) && now < journal.seen_at + delay + kReplayGrace) return false;
  }
  return std::all_of(journal.open.begin(), journal.open.end(), [&](const OpenStep* step) {
    return IsParked(step) ? step->retry_at > now + kLocalBackoffMax : step->inner_calls > 0;
  });
}

void SuspendRun(Journal& journal, Activity activity) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  KeepOutput(journal);
  for (const OpenStep* step : ListParked(journal)) journal.awaited.push_back(step->name);
  journal.signal_waits = ListSignalWaits(journal, /*idle=*/true);
  journal.Changed();
  if (activity != Activity::kPaused) return;
  const std::string warning = "suspending on step " + journal.awaited.front() +
                              " while a thread of the handler is busy or in a timed wait; native timers do not survive "
                              "a suspension, so use Select or the timeout of WaitForSignal";
  journal.QueueWarning("native-timer", warning);
}

void PollOrSuspend(Journal& journal, HandlerObserver& observer) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  if (journal.requests > 0 || !HasCaughtUp(journal, journal.history.known())) return;
  // Such a step is about to park, and belongs in the poll.
  const auto is_starting = [](const OpenStep* step) { return step->phase == OpenStep::Phase::kStarting; };
  if (std::any_of(journal.open.begin(), journal.open.end(), is_starting)) return;
  const Activity activity = observer.Observe(journal);
  if (!HasReacted(journal, activity)) return;
  const bool may_race = journal.native && journal.threads.size() > 1;
  const Races::Moment moment = MomentOf(journal, observer.waits(), nullptr);
  if (may_race && !Proceeds(journal, journal.races.Replay(moment), *journal.driver)) return;
  const bool idle = IsIdle(journal, activity);

  v1::ApplyStepRequest request;
  request.mutable_poll()->set_seen(journal.history.known());
  for (std::string& name : ListSignalWaits(journal, idle)) request.mutable_poll()->add_waits(std::move(name));
  std::string poll = request.poll().SerializeAsString();
  const auto lacks_sequence = [](const OpenStep* step) { return IsParked(step) && HasEnded(step->entry->step); };
  const bool has_news = journal.history.has_gap() ||
                        std::any_of(journal.open.begin(), journal.open.end(), lacks_sequence) ||
                        (journal.history.signal_available() && !request.poll().waits().empty());
  if (!has_news || journal.last_poll == poll) {
    if (idle && may_race && StoreRaceMarker(journal, moment, *journal.driver)) return;
    if (idle) return SuspendRun(journal, activity);
    if (ElapsedNow() < journal.polled_at + kPollInterval) return;
  }
  journal.last_poll = std::move(poll);
  if (journal.Apply(journal.driver->name, request).ok()) journal.polled_at = ElapsedNow();  // else the run is halted
}

// Schedules for all parked steps, until `own` is released.
void Drive(Journal& journal, OpenStep& own) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu) {
  HandlerObserver observer;
  absl::Duration interval = kLookIntervalMin;
  while (IsParked(&own)) {
    const uint64_t version = journal.version;
    if (ReleaseInterrupted(journal)) continue;
    if (OpenStep* const next = NextInHistory(journal)) {
      Deliver(journal, observer, *next);
    } else if (journal.connection.CheckCancelled().ok()) {
      PollOrSuspend(journal, observer);
    }
    if (journal.version == version && journal.connection.CheckCancelled().ok()) own.wake.WaitFor(journal.mu, interval);
    interval = journal.version == version ? std::min(interval * 1.5, kLookIntervalMax) : kLookIntervalMin;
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
  journal.SendWarnings();
  return step.verdict;
}

absl::Status StepCancelledStatus(const std::string& step) {
  return absl::CancelledError("the handler cancelled step " + step);
}

}  // namespace penstock::steps
