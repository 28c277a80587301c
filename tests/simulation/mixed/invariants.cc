#include "tests/simulation/mixed/invariants.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "broker/model/isolation.h"
#include "broker/storage/identifiers.h"
#include "tests/simulation/mixed/output.h"
#include "tests/simulation/mixed/specs.h"

namespace penstock::broker::mixed {
namespace {

// The value of a string field. The simulation's events contain no escapes, and the names used here are unique.
std::string_view EventField(std::string_view event, const std::string& name) {
  const size_t found = event.find('"' + name + "\":\"");
  if (found == std::string_view::npos) return "";
  event.remove_prefix(found + name.size() + 4);
  return event.substr(0, event.find('"'));
}

bool HasCallback(const CensusTask& task) {
  return task.journal.steps_size() > 0 && task.journal.steps(0).kind() == v1::STEP_KIND_CALLBACK;
}

void CheckErasures(Context& context, const Census& census) {
  Ledger& ledger = context.ledger;
  for (const auto& [id, task] : census.tasks) {
    const std::string_view owner =
        task.queue == kEvents ? EventField(task.spec.payload(), "subject") : task.identifiers.parent().task_id();
    if (!ledger.origins.contains(id)) {
      ledger.origins[id] = {TaskId::Parse(owner).value_or(TaskId()),
                            std::string(FindUniqueKey(task.identifiers.SerializeAsString()))};
    }
    context.Expect(!ledger.erased.contains(id), "erasure", id, "it was erased, but exists");
    if (census.has_erasures || task.queue.empty()) continue;
    for (auto origin = ledger.origins.find(id); origin != ledger.origins.end();
         origin = ledger.origins.find(origin->second.owner)) {
      // A deleted queue leaves undelivered events without a relation.
      const bool unrelated = ledger.purged && task.queue == kEvents;
      context.Expect(unrelated || !ledger.erased.contains(origin->second.owner), "erasure", id,
                     "it has outlived an erased task");
    }
  }
}

bool MayBeErased(const Ledger& ledger, TaskId id) {
  while (ledger.erasing && !id.empty()) {
    const auto origin = ledger.origins.find(id);
    if (origin == ledger.origins.end() || ledger.erasures_sent.contains(id) ||
        ledger.key_erasures_sent.contains(origin->second.unique_key))
      return true;
    id = origin->second.owner;
  }
  return false;
}

void CheckAcknowledged(Context& context, const Census& census) {
  const Ledger& ledger = context.ledger;
  for (const TaskId id : ledger.tasks) {
    context.Expect(
        census.Find(id) != nullptr || ledger.purged || ledger.removed.contains(id) || MayBeErased(ledger, id), "loss",
        id, "it is gone");
  }
  for (const auto& [id, result] : ledger.results) {
    const CensusTask* task = census.Find(id);
    if (task == nullptr || task->record.ending()) continue;
    context.Expect(task->state == State::kCompleted && task->result == result, "completion", id,
                   "its acknowledged result was lost");
  }
  for (const auto& [id, result] : ledger.callback_results) {
    const CensusTask* task = census.Find(id);
    if (task == nullptr || task->state == State::kCancelled) continue;
    context.Expect(task->state == State::kCompleted ? task->result == result : HasCallback(*task), "callback", id,
                   "the result of its callback was lost");
  }
}

void CheckEvents(Context& context, const Census& census) {
  std::set<std::string_view> ids;
  std::map<TaskId, std::string_view> latest;
  std::set<TaskId> dead_lettered;
  std::map<std::string_view, std::map<std::string_view, uint64_t>> totals;  // by queue and state
  for (const auto& [id, task] : census.tasks) {
    if (task.queue != kEvents) continue;
    const std::string_view event = task.spec.payload();
    const TaskId subject = TaskId::Parse(EventField(event, "subject")).value();
    context.Expect(ids.insert(EventField(event, "id")).second, "events", subject, "two events have the same id");
    context.Expect(!latest.contains(subject) || EventField(latest[subject], "state") == "dead", "events", subject,
                   "it has an event after its end");
    latest[subject] = event;
    if (EventField(event, "dead_letter_queue").empty()) {
      ++totals[EventField(event, "queue")][EventField(event, "state")];
    } else {
      dead_lettered.insert(subject);
      context.Count("dead-lettered");
    }
  }
  for (const char* queue : {kOrders, kInbox, kFailed}) {
    const QueueCounters& counted = census.queues.at(queue);
    auto& events = totals[queue];
    if (context.ledger.erasing) continue;
    context.Expect(events["completed"] == counted.completed_total && events["cancelled"] == counted.cancelled_total &&
                       events["dead"] == counted.dead_total,
                   "events", TaskId(), "the events of a queue do not match its counters");
  }
  for (const auto& [id, task] : census.tasks) {
    if (task.spec.headers().contains(kDeadLetterSourceHeader)) {
      context.Expect(dead_lettered.contains(id), "events", id, "it was dead-lettered without an event");
    }
    if (!IsFinal(task.state) || !totals.contains(task.queue)) continue;
    const char* state = task.state == State::kDead        ? "dead"
                        : task.state == State::kCancelled ? "cancelled"
                                                          : "completed";
    context.Expect(EventField(latest[id], "state") == state, "events", id, "its last event is not that of its end");
    context.Expect(latest[id].find(task.result) != std::string_view::npos, "events", id,
                   "its event has another result");
  }
}

// The store's audit checks the other direction: a step waits only for unfinished children, and counts each once.
void CheckFamily(Context& context, const Census& census, TaskId id, const CensusTask& task) {
  const bool redriven_cleanup = task.record.redriven() && task.spec.parent().step().starts_with(kCleanupPrefix);
  // A retry of a stopped workflow from an earlier step cancels the children of the removed steps, without waiting.
  const bool abandoned =
      task.record.cancel_reason().ends_with("no longer needs this task") &&
      context.ledger.restarted.contains(TaskId::Parse(task.spec.parent().task_id()).value_or(TaskId()));
  if (task.spec.has_parent() && !IsFinal(task.state) && !redriven_cleanup && !abandoned) {
    const CensusTask* parent = census.Find(TaskId::Parse(task.spec.parent().task_id()).value());
    context.Expect(parent == nullptr || !IsFinal(parent->state), "workflow", id, "it has outlived its parent");
  }
  for (const auto& step : task.journal.steps()) {
    if (step.kind() == v1::STEP_KIND_MAP) {
      context.Expect(step.retrying() <= step.children() - step.completed() - step.failed(), "workflow", id,
                     "a fan-out retries more children than it has unfinished");
    }
    const CensusTask* child = step.kind() == v1::STEP_KIND_CALL ? census.Find(TaskId(step.task_id())) : nullptr;
    if (child == nullptr) continue;
    const bool completed = child->state == State::kCompleted;
    context.Expect(completed == (step.state() == v1::STEP_STATE_COMPLETED), "workflow", id,
                   "a step and its child disagree");
    context.Expect(step.value().data() == child->result, "workflow", id, "a step does not have its child's result");
    context.Expect(step.retrying() <= (IsFinal(child->state) ? 0u : 1u), "workflow", id, "it retries an ended child");
    if (IsFinal(child->state) || step.cancelling() || child->record.has_journal() || child->record.redriven() ||
        child->attempts.empty() || child->attempts.back().outcome() != v1::ATTEMPT_OUTCOME_FAILED) {
      continue;
    }
    context.Expect(step.retrying() == 1 && step.last_failure().error_type() == child->attempts.back().error_type(),
                   "workflow", id, "a step does not show that its child is being retried");
    context.Count("step retrying");
  }
}

void CheckInheritance(Context& context, const Census& census, TaskId id, const CensusTask& task) {
  const CensusTask* parent = census.Find(TaskId::Parse(task.identifiers.parent().task_id()).value_or(TaskId()));
  if (parent == nullptr || parent->identifiers.tags().empty() || task.record.revision() != 0) return;
  context.Expect(task.identifiers.tags_size() == 1, "inheritance", id, "it has neither its own tag nor its parent's");
  if (task.identifiers.group() != parent->identifiers.group()) context.Count("tag inherited across groups");
}

void CheckCleanup(Context& context, TaskId id, const CensusTask& task) {
  if (task.journal.entry_owner() != 0) context.Count("large journal");
  const bool failing = task.record.ending() && static_cast<State>(task.journal.ending().state()) != State::kCompleted;
  Time previous_start = kNever;
  for (const auto& step : task.journal.steps()) {
    if (step.kind() != v1::STEP_KIND_DEFER) continue;
    const bool started = step.start_time() != 0;
    context.Expect(failing || started == (task.state == State::kDead), "cleanup", id,
                   "a deferred task must run if and only if its workflow fails");
    context.Expect(previous_start == kNever || (started && step.end_time() != 0 && step.end_time() <= previous_start),
                   "cleanup", id, "deferred tasks did not run in reverse order");
    if (!started) continue;
    previous_start = step.start_time();
    context.Count("deferred task started");
  }
}

void CheckCallback(Context& context, TaskId id, const CensusTask& task) {
  if (!HasCallback(task)) return;
  for (const records::AttemptRecord& attempt : task.attempts) {
    const Time opened = task.journal.steps(0).start_time();
    context.Expect(attempt.outcome() != v1::ATTEMPT_OUTCOME_FAILED || opened == 0 || attempt.end_time() <= opened,
                   "callback", id, "its callback has outlived a failed attempt");
  }
}

void CheckDeadLetterRoute(Context& context, TaskId id, const CensusTask& task) {
  const bool orders_suspended = context.world.config().core.check_route != nullptr;
  if (const auto source = task.spec.headers().find(kDeadLetterSourceHeader); source != task.spec.headers().end()) {
    context.Expect(!orders_suspended || source->second != kOrders, "routing", id, "it has used a suspended route");
  }
  if (task.record.dead_reason() != v1::DEAD_REASON_ATTEMPTS_USED_UP || context.ledger.dead_letter_queue_limited) return;
  if (orders_suspended && task.queue == kOrders) return context.Count("route suspended");
  const bool has_steps = task.record.has_steps() && !HasCallback(task);
  const bool in_workflow =
      task.spec.has_parent() || has_steps || task.journal.signals_size() > 0 || !task.record.release().empty();
  context.Expect(in_workflow || (task.queue != kOrders && task.queue != kInbox), "routing", id,
                 "it is dead instead of in the dead-letter queue");
}

void CheckSuspicion(Context& context, TaskId id, const CensusTask& task) {
  const records::TaskRecord& record = task.record;
  if (IsFinal(task.state) || record.ending()) {
    context.Expect(!IsSuspect(TypeId(record.type_id())), "quarantine", id, "it is isolated although it has ended");
  }
  // An expired pull lease is the only other way to become retryable.
  const bool expired = std::any_of(task.attempts.begin(), task.attempts.end(), [](const auto& attempt) {
    return attempt.outcome() == v1::ATTEMPT_OUTCOME_FAILED && attempt.error_type() != "handler";
  });
  const bool handler_returned = task.state == State::kCompleted ||
                                (task.state == State::kRetryable && !expired && record.parked_until() == 0) ||
                                (task.state == State::kBlocked && !record.ending());
  context.Expect(!handler_returned || record.lost_runs() == 0, "quarantine", id, "an outcome did not clear its losses");
}

void CheckNamedCosts(Context& context, const Census& census) {
  uint64_t gpus = 0;
  for (const auto& [id, task] : census.tasks) {
    const auto& amounts = task.spec.named_costs();
    if (task.state == State::kRunning && task.queue == kOrders)
      gpus += amounts.contains("gpus") ? amounts.at("gpus") : 1;
    if (task.state != State::kDead || task.attempts.empty() || task.record.revision() != 0) continue;
    const bool oversized = amounts.contains("tokens") && amounts.at("tokens") > kTokensPerSecond;
    context.Expect(oversized || task.attempts.back().error_type() != "cost exceeds limit", "cost", id,
                   "it was rejected although it fits");
  }
  context.Expect(gpus <= kMaxGpus, "cost", TaskId(), "running tasks use too many GPUs");
}

void CheckOverlap(Context& context, const Census& census, TaskId id, const CensusTask& task) {
  const records::TaskRecord& record = task.record;
  if (record.parked_until() != 0) context.Count(record.handed_out() ? "retry parked" : "successor parked");
  const CensusTask* predecessor = census.Find(TaskId(record.predecessor_id()));
  if (predecessor == nullptr || task.attempts.empty() || predecessor->record.redriven()) return;
  // A predecessor that was changed may have left the queue, and one that is ending has no handler any more.
  if (predecessor->record.revision() != 0 || predecessor->record.ending()) return;
  context.Expect(IsFinal(predecessor->state), "unique", id, "it ran before its predecessor had finished");
}

void CheckSuperseded(Context& context, TaskId id, const CensusTask& task) {
  const records::TaskRecord& record = task.record;
  context.Expect(task.state == State::kDead || !context.ledger.superseded.contains(id), "superseded", id,
                 "it was redriven");
  if (record.superseded_by() == 0) return;
  if (task.state == State::kDead && context.ledger.superseded.insert(id).second) context.Count("dead task superseded");
  const bool retried = task.state == State::kRetryable && !record.has_steps() && task.spec.has_unique_key();
  context.Expect(!retried || !record.replaced(), "superseded", id, "its replaced payload waits for a retry");
}

void CheckCarriedSignals(Context& context, TaskId id, const CensusTask& task) {
  for (const auto& signal : task.journal.signals()) {
    if (!signal.has_task()) continue;
    context.Count("signal carried by a duplicate");
    context.Expect(!signal.late() || !IsFinal(task.state), "signal", id, "it kept a signal that came while it ended");
  }
}

// Only an operator's retry may repeat such a step.
void CheckSingleStarts(Context& context, const Census& census) {
  for (const auto& [step, starts] : context.ledger.once_starts) {
    const auto& [id, name] = step;
    const CensusTask* task = census.Find(id);
    if (starts <= 1 || task == nullptr) continue;
    context.Expect(task->record.redriven() || context.ledger.restarted.contains(id), "once", id,
                   "the body of step " + name + " has started twice");
  }
}

void CheckCache(Context& context, const Census& census) {
  for (const records::CacheRecord& entry : census.cache) {
    const TaskId pending(entry.pending_task_id());
    // An update or a move may have removed the task's cache policy.
    if (const CensusTask* task = census.Find(pending); task != nullptr && task->record.revision() == 0) {
      context.Expect(task->state != State::kCompleted, "cache", pending, "its result was not cached");
    }
    if (!entry.has_result()) continue;
    const TaskId source(entry.result().task_id());
    const CensusTask* task = census.Find(source);
    context.Expect(
        task != nullptr && task->state == State::kCompleted && task->result == entry.result().copy().result(), "cache",
        source, "the cache has a result that the task does not");
  }
}

}  // namespace

void CheckInvariants(Context& context, const Census& census) {
  CheckErasures(context, census);
  CheckAcknowledged(context, census);
  CheckEvents(context, census);
  CheckCache(context, census);
  CheckNamedCosts(context, census);
  CheckSingleStarts(context, census);
  for (const auto& [name, counters] : census.queues) {
    context.Expect(counters.running <= kMaxRunning, "throttle", TaskId(), "too many tasks are running");
  }
  for (const auto& [id, task] : census.tasks) {
    if (task.queue == kEvents) continue;
    CheckFamily(context, census, id, task);
    CheckInheritance(context, census, id, task);
    CheckCleanup(context, id, task);
    CheckCallback(context, id, task);
    CheckCarriedSignals(context, id, task);
    CheckDeadLetterRoute(context, id, task);
    CheckOverlap(context, census, id, task);
    CheckSuperseded(context, id, task);
    CheckSuspicion(context, id, task);
    CheckOutput(context, id, task);
  }
}

}  // namespace penstock::broker::mixed
