#include "broker/core/answers/explainer.h"

#include <algorithm>
#include <utility>

#include "broker/core/costs/messages.h"
#include "broker/core/dead_letter/overview.h"
#include "broker/core/flows/json_values.h"
#include "broker/core/result_cache/entries.h"
#include "broker/core/tasks/last_attempt.h"
#include "broker/model/labels.h"
#include "broker/model/release.h"
#include "common/status.h"
#include "common/units.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

constexpr size_t kTasksShown = 10;

using Code = WaitReason::Code;

// "gpu=yes, zone=eu"
std::string LabelsShown(std::string_view labels) {
  return fmt::format("{}", fmt::join(SplitLabels(releases::UserLabels(labels)), ", "));
}

// "1 worker", "2 workers"
std::string Counted(uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

WaitReason Reason(Code code, std::string text, Time until = 0) { return {code, std::move(text), {}, "", until}; }

// Nobody can tell when it ends: a person has to do something, or a worker has to come.
bool EndsByItself(const WaitReason& reason) {
  switch (reason.code) {
    case Code::kNoWorker:
    case Code::kDeadLettered:
    case Code::kNoWorkerWithLabels:
    case Code::kNoWorkerWithRelease:
    case Code::kWorkersDraining:
    case Code::kBrokerStopping:
    case Code::kSuspect:
    case Code::kCircuitOpen:
    case Code::kUniqueKeyHeld:
    case Code::kStuckHandler:
    case Code::kStopped:
      return false;
    case Code::kWorkersBusy:
    case Code::kKeyHeld:
    case Code::kThrottled:
      return reason.until != kNever;
    case Code::kQueuePaused:
      return reason.until != 0;
    default:
      return true;
  }
}

// Whether one of the workers would take a suspect of this type now.
bool CanIsolate(CoreState& state, const Dispatcher& dispatcher, const Dispatcher::WorkersFor& workers, TypeId type,
                const TaskPlace& place) {
  const std::vector<const Session*> sessions = workers.ListSessions();
  return std::any_of(sessions.begin(), sessions.end(), [&](const Session* entry) {
    const Session& session = *entry;
    if (dispatcher.WhyNot(session, place) != Unwilling::kNo) return false;
    if (session.pull) return true;
    const LeaseList& leases = state.LeasesOf(session.number);
    if (IsolationOf(type) != Isolation::kAlone) return leases.suspects == 0;
    return leases.count == 0 && !dispatcher.sessions().MayBeDown(session);
  });
}

void AddStuckHandler(const stuck::Hold* hold, std::vector<WaitReason>* reasons) {
  const auto is_stuck = [](const WaitReason& reason) { return reason.code == Code::kStuckHandler; };
  if (hold == nullptr || std::any_of(reasons->begin(), reasons->end(), is_stuck)) return;
  reasons->push_back(StuckHandlerReason(*hold));
}

// The reader of this queue may not be allowed to see a task of another. The API withholds the IDs of a throttle's
// tasks, but cannot remove them from text.
void AddStuckHandlerOfThrottle(const stuck::Hold* hold, QueueId queue, const std::string& throttle,
                               std::vector<WaitReason>* reasons) {
  if (hold == nullptr || hold->place.queue == queue) return AddStuckHandler(hold, reasons);
  std::string text = fmt::format(
      "a handler of another queue is stuck on worker w{} and occupies a slot of throttle {}; wait for it to return, or "
      "restart that worker",
      hold->session.value(), throttle);
  reasons->push_back({Code::kStuckHandler, std::move(text), {hold->task}, throttle, 0});
}

void AddObstacle(const Lifecycle::Obstacle& obstacle, std::vector<WaitReason>* reasons) {
  if (obstacle.hold != nullptr) return AddStuckHandler(obstacle.hold, reasons);
  std::string text = fmt::format("it runs after task {}, which holds its unique key", obstacle.task.ToString());
  reasons->push_back({Code::kUniqueKeyHeld, std::move(text), {obstacle.task}, "", 0});
}

WaitReason SendBudgetReason(const Session& session, size_t budget) {
  const std::string worker = fmt::format("worker {} (w{})", session.worker_name, session.number.value());
  const send_budget::Account& account = *session.send_account;
  if (account.wait_number == 0) {
    return Reason(Code::kWorkersBusy,
                  fmt::format("the connection of {} has yet to accept {} of earlier deliveries", worker,
                              FormatSize(account.unsent())),
                  kNever);
  }
  return Reason(Code::kWorkersBusy,
                fmt::format("{} is waiting for memory, because deliveries to slow or stalled workers fill the budget "
                            "of {}; check those workers, or raise limits.memory",
                            worker, FormatSize(budget)),
                kNever);
}

// Describes the error of the task's last attempt, if it had one.
std::string LastErrorText(CoreContext& context, const Lifecycle::StoredTask& task) {
  const records::AttemptRecord last = ReadLastAttempt(context, task.id, *task.record);
  if (last.error_type().empty() && last.error_message().empty()) return "";
  const std::string_view message = last.error_message();
  return fmt::format("; the last one failed: {}{}{}", last.error_type(), last.error_type().empty() ? "" : ": ",
                     flows::Abbreviate(message.substr(0, message.find('\n'))));
}

}  // namespace

WaitReason StuckHandlerReason(const stuck::Hold& hold) {
  std::string text = fmt::format(
      "the handler of task {} is stuck on worker w{} after its attempt ended; wait for it to return, or restart that "
      "worker",
      hold.task.ToString(), hold.session.value());
  return {Code::kStuckHandler, std::move(text), {hold.task}, "", 0};
}

std::string Explainer::After(Time until) const {
  return penstock::FormatDuration(ToDuration(std::max<Span>(until - context_.now.wall, 0)));
}

WaitReason Explainer::Paused(std::string text, Time until) const {
  WaitReason reason = Reason(Code::kQueuePaused, std::move(text));
  if (until == 0 || until == kNever) return reason;
  reason.text += " for another " + After(until);
  reason.until = until;
  return reason;
}

void Explainer::Answer(const ExplainTaskCommand& command) {
  auto reply = Explain(command.task);
  if (!reply.ok()) return context_.ReplyTo(command.ticket, reply.status());
  if (!IsFinal(reply->state)) reply->cache = result_cache::Entries(context_, lifecycle_).Describe(command.task);
  if (reply->state == State::kDead) {
    const auto dead = lifecycle_.Load(command.task);
    const absl::Status retry = dead.ok() && dead->record->has_journal() ? check_retry_(*dead) : absl::OkStatus();
    // It waits for nothing, so no code applies.
    if (!retry.ok()) reply->reasons.push_back(Reason(Code{}, std::string(retry.message())));
  }
  if (const pull::LeaseTerms* terms = context_.state.pull_leases().Find(command.task)) {
    const char* remedy = context_.state.FindLease(command.task)->cancel_requested
                             ? "cancellation was requested, and cancelling it again ends the lease"
                             : "if the consumer has crashed, end the lease with penstock task retry --force";
    reply->reasons.push_back(Reason(
        Code::kLeased, fmt::format("leased to a polling consumer for another {}; {}", After(terms->deadline), remedy),
        terms->deadline));
  }
  context_.ReplyTo(command.ticket, *std::move(reply));
}

absl::StatusOr<ExplainReply> Explainer::Explain(TaskId task) {
  ExplainReply reply;
  if (const Lease* lease = context_.state.FindLease(task)) {
    reply.state = State::kRunning;
    if (std::string text = WaitingReason(*lease); !text.empty()) {
      reply.reasons.push_back(Reason(Code::kPrefetched, std::move(text)));
    }
    return reply;
  }
  auto stored = lifecycle_.Load(task);
  if (!stored.ok()) {
    if (!absl::IsNotFound(stored.status())) return stored.status();
    if (!lifecycle_.FinishedUnder(task)) {
      return absl::NotFoundError(
          fmt::format("task {} not found; it may have finished and passed its retention period", task.ToString()));
    }
    reply.state = State::kCompleted;
    return reply;
  }
  if (stored->record && IsFinal(static_cast<State>(stored->record->state()))) {
    reply.state = static_cast<State>(stored->record->state());
    return reply;
  }
  Lane* lane = context_.state.FindLane(stored->lane);
  if (stored->block == nullptr) {
    return absl::DataLossError(fmt::format("task {}: its block is missing", task.ToString()));
  }
  const LaneId waits_in = stored->record ? LaneId(stored->record->lane_id()) : stored->block->lane_of(task.slot()).lane;
  if (lane == nullptr || lane->id != waits_in) {
    return absl::NotFoundError(fmt::format("task {} was purged with its queue", task.ToString()));
  }
  const Time now = context_.now.wall;
  // What came without a delay has waited since its block was made.
  const Time run_time = stored->record ? stored->record->run_time() : stored->extras().run_time;
  const Time since = run_time != 0 ? run_time : stored->block->create_time();
  reply.state = since <= now ? State::kAvailable : stored->state_until_due();
  if (reply.state == State::kBlocked) {
    ASSIGN_OR_RETURN(reply.reasons, explain_blocked_(*stored));
    return reply;
  }
  reply.waits = true;
  dispatcher_.meters().SeedAverageCost(dispatcher_.deliverer().PlaceOf(*lane, stored->type),
                                       [&] { return std::optional(task); });
  const Estimator::Place place = estimator_.PlaceOf(lane, *stored, since);
  reply.before = place.overall.expected;
  reply.before_low = place.overall.low;
  reply.before_high = place.overall.high;
  reply.reasons = Reasons(*stored, lane, since, place.in_lane.low);
  reply.starts_in = place.starts_in;
  for (WaitReason& reason : reply.reasons) {
    if (!EndsByItself(reason)) reply.starts_in = {};
    // It is this that ends first: nothing before it.
    if (!reply.starts_in.known() || reason.until == 0 || reason.until == kNever) continue;
    const Span until = std::max<Span>(reason.until - now, 0);
    reply.starts_in.expected = std::max(reply.starts_in.expected, until);
    reply.starts_in.low = std::max(reply.starts_in.low, until);
    reply.starts_in.high = std::max(reply.starts_in.high, until);
  }
  for (WaitReason& reason : reply.reasons) {
    if (reason.until == kNever) reason.until = 0;
  }
  const auto is_dead_letter = [](const WaitReason& reason) { return reason.code == Code::kDeadLettered; };
  if (reply.before > 0 && std::none_of(reply.reasons.begin(), reply.reasons.end(), is_dead_letter)) {
    reply.reasons.push_back(Reason(Code::kTurn, fmt::format("tasks ahead of it: about {}", reply.before)));
  }
  return reply;
}

std::string Explainer::WaitingReason(const Lifecycle::StoredTask& task) {
  Lane* lane = context_.state.FindLane(task.lane);
  if (lane == nullptr || task.block == nullptr) return "";
  const auto reasons = Reasons(task, lane, context_.now.wall, 0);
  return reasons.empty() ? "" : reasons.front().text;
}

std::string Explainer::WaitingReason(const Lease& lease) const {
  if (lease.started) return "";
  const auto& sessions = dispatcher_.sessions().all();
  const auto session = sessions.find(lease.session);
  if (session == sessions.end()) return "";
  if (const send_budget::Account* account = session->second->send_account;
      account != nullptr && account->owes_report()) {
    return fmt::format("it is assigned to worker {} (w{}), whose connection has yet to accept {} of deliveries",
                       session->second->worker_name, lease.session.value(), FormatSize(account->unsent()));
  }
  return fmt::format("worker {} (w{}) has prefetched it and has not started it yet", session->second->worker_name,
                     lease.session.value());
}

void Explainer::AddSuspect(const Lifecycle::StoredTask& task, std::vector<WaitReason>* reasons) const {
  std::string text = fmt::format("it is suspected of crashing workers ({} lost runs in a row) and is waiting for ",
                                 task.record->lost_runs());
  const auto& sessions = dispatcher_.sessions().all();
  const auto reserved = sessions.find(dispatcher_.reservations().HolderOf(task.lane.queue, task.type));
  if (reserved != sessions.end()) {
    text += fmt::format("worker {} to finish its other tasks", reserved->second->worker_name);
  } else {
    text +=
        IsolationOf(task.type) == Isolation::kAlone ? "an idle worker" : "a worker that is not running another suspect";
  }
  reasons->push_back(Reason(Code::kSuspect, std::move(text)));
}

std::vector<WaitReason> Explainer::Reasons(const Lifecycle::StoredTask& task, Lane* lane, Time due,
                                           uint64_t tasks_before) {
  const QueueState& queue = *lane->queue;
  std::vector<WaitReason> reasons;
  if (dispatcher_.stopped()) {
    reasons.push_back(Reason(Code::kBrokerStopping, "the broker is stopping and no longer dispatches tasks"));
  }
  if (ReadyIndex::IsBlocked(queue)) {
    reasons.push_back(Paused(fmt::format("queue {} is paused", queue.name), queue.pauses.at(QueuePart())));
  }
  const Dispatcher::WorkersFor workers = dispatcher_.FindWorkers(queue, task.type);
  if (!context_.state.IsGraph(task.type)) AddWorkers(task, queue, workers, &reasons);
  const std::optional<Lifecycle::Obstacle> obstacle = lifecycle_.ObstacleOf(task);
  if (obstacle) AddObstacle(*obstacle, &reasons);
  AddStuckHandler(lifecycle_.stuck_table().FindByKey(lane->key), &reasons);
  AddKey(task, lane, tasks_before, &reasons);
  AddMeters(task, *lane, &reasons);
  if (due > context_.now.wall && !(obstacle && task.parked())) {
    const bool retry = task.record && task.record->state() == static_cast<uint32_t>(State::kRetryable);
    reasons.push_back(Reason(
        Code::kNotDue,
        fmt::format("{} in {}", retry ? "the next attempt is due" : "the task is scheduled to run", After(due)), due));
    if (retry && (task.record->has_steps() || task.extras().parent.task != 0))
      reasons.back().text += LastErrorText(context_, task);
  }
  if (IsSuspect(task.type) &&
      !CanIsolate(context_.state, dispatcher_, workers, task.type, dispatcher_.deliverer().PlaceOf(*lane, task.type))) {
    AddSuspect(task, &reasons);
  }
  AddBusy(task, *lane, workers, &reasons);
  return reasons;
}

void Explainer::AddWorkers(const Lifecycle::StoredTask& task, const QueueState& queue,
                           const Dispatcher::WorkersFor& workers, std::vector<WaitReason>* reasons) {
  const std::string_view type = context_.state.TypeName(task.type);
  const bool no_worker = workers.fitting.connected == 0 && workers.without_labels == 0;
  // A dead letter that has since been pinned cannot return to its source.
  const bool may_return = no_worker && task.record && task.record->release().empty();
  if (const std::string source = may_return ? dead_letter::SourceOf(task) : ""; !source.empty()) {
    reasons->push_back(
        Reason(Code::kDeadLettered,
               fmt::format("it was dead-lettered from {} to {} after {}{}; return it with penstock dead redrive {}",
                           source, queue.name, Counted(task.record->attempt(), "attempt"),
                           LastErrorText(context_, task), task.id.ToString())));
  } else if (no_worker && !context_.options.Owns(queue.name)) {
    reasons->push_back(Reason(
        Code::kNoWorker,
        fmt::format(
            "its queue {} is misplaced in partition {}, where no worker can reach it; see penstock cluster status",
            queue.name, context_.options.partition)));
  } else if (no_worker && task.record && !task.record->release().empty()) {
    reasons->push_back(
        Reason(Code::kNoWorkerWithRelease,
               fmt::format("no connected worker of release {} handles type {} in queue {}; start one, or use penstock "
                           "workflow move {} --to RELEASE",
                           task.record->release(), type, queue.name, task.id.ToString())));
  } else if (no_worker && workers.retiring > 0) {
    reasons->push_back(Reason(
        Code::kNoWorker,
        fmt::format("every worker that handles type {} in queue {} is retiring, and takes only its pinned workflows; "
                    "start one that is not retiring, or keep this handler in the new release",
                    type, queue.name)));
  } else if (no_worker && queue.metadata->version != 0) {
    reasons->push_back(
        Reason(Code::kNoWorker,
               fmt::format("no SQS consumer has polled queue {} in the last minute, and no worker handles type {}",
                           queue.name, type)));
  } else if (no_worker) {
    reasons->push_back(
        Reason(Code::kNoWorker, fmt::format("no connected worker handles type {} in queue {}", type, queue.name)));
  } else if (workers.fitting.connected == 0 && workers.missing.front() == flows::kStepsLabel) {
    reasons->push_back(
        Reason(Code::kNoWorkerWithLabels,
               fmt::format("no worker that handles type {} in queue {} supports durable steps; upgrade their library",
                           type, queue.name)));
  } else if (workers.fitting.connected == 0) {
    const bool pinned = task.record && !task.record->release().empty();
    reasons->push_back(
        Reason(Code::kNoWorkerWithLabels,
               fmt::format("no worker {}that handles type {} in queue {} has the labels {} ({} connected; missing: {})",
                           pinned ? fmt::format("of release {} ", task.record->release()) : "", type, queue.name,
                           LabelsShown(context_.state.TypeLabels(task.type)), Counted(workers.without_labels, "worker"),
                           fmt::join(workers.missing, ", "))));
  } else if (workers.fitting.draining == workers.fitting.connected) {
    reasons->push_back(
        Reason(Code::kWorkersDraining,
               fmt::format("every worker that handles type {} in queue {} is draining", type, queue.name)));
  }
}

void Explainer::AddBusy(const Lifecycle::StoredTask& task, const Lane& lane, const Dispatcher::WorkersFor& workers,
                        std::vector<WaitReason>* reasons) {
  const TaskPlace place = dispatcher_.deliverer().PlaceOf(lane, task.type);
  uint32_t busy = 0, slots = 0, held = 0, isolating = 0;
  const Session* poller = nullptr;  // the most recently active one
  const Session* over_budget = nullptr;
  bool awaits_slot = false;
  for (const Session* session : workers.ListSessions()) {
    const Unwilling why = dispatcher_.WhyNot(*session, place);
    awaits_slot = awaits_slot || why == Unwilling::kAwaitsSlot;
    switch (why) {
      case Unwilling::kNo:
        return;
      case Unwilling::kAway:
      case Unwilling::kDraining:
        continue;
      case Unwilling::kSendBudget:
        if (over_budget == nullptr || session->send_account->wait_number != 0) over_budget = session;
        continue;
      case Unwilling::kIsolating:
        ++isolating;
        [[fallthrough]];
      default:
        if (session->pull && session->credit == 0) {
          if (poller == nullptr || session->last_heard > poller->last_heard) poller = session;
          continue;
        }
        ++busy;
        slots += session->concurrency;
        held += context_.state.LeasesOf(session->number).count;
    }
  }
  if (poller != nullptr) {
    const Span silence = context_.now.begin() - poller->last_heard;
    reasons->push_back(Reason(
        Code::kWorkersBusy,
        fmt::format("no poll is waiting on queue {}; worker {} was last active {} ago and holds {}", lane.queue->name,
                    poller->worker_name, penstock::FormatDuration(ToDuration(silence / kSecond * kSecond)),
                    Counted(context_.state.LeasesOf(poller->number).count, "task"))));
  }
  if (over_budget != nullptr) {
    reasons->push_back(SendBudgetReason(*over_budget, dispatcher_.sessions().budget().limit()));
  }
  if (busy == 0) return;
  reasons->push_back(
      Reason(Code::kWorkersBusy,
             fmt::format("all {}workers that handle type {} in queue {} are busy ({}, {}, {})",
                         over_budget != nullptr ? "other " : "", context_.state.TypeName(task.type), lane.queue->name,
                         Counted(busy, "worker"), Counted(slots, "slot"), Counted(held, "task"))));
  if (awaits_slot) reasons->back().text += "; the next free slot goes to a throttled task";
  if (isolating > 0) {
    reasons->back().text += fmt::format("; {} reserved for a task that is suspected of crashing workers", isolating);
  }
}

void Explainer::AddKey(const Lifecycle::StoredTask& task, Lane* lane, uint64_t tasks_before,
                       std::vector<WaitReason>* reasons) {
  if (!lane->key.fifo) return;
  const KeyHold* hold = lane->hold();
  if (hold != nullptr && hold->task == task.id) return;
  const TaskId holder = hold != nullptr ? hold->task : TaskId();
  if (hold != nullptr) {
    WaitReason reason = Reason(Code::kKeyHeld, fmt::format("its key is held by task {}", holder.ToString()));
    reason.tasks = {holder};
    if (const Lease* lease = context_.state.FindLeaseIn(lane->key.queue, holder)) {
      const auto& sessions = dispatcher_.sessions().all();
      const auto session = sessions.find(lease->session);
      if (session != sessions.end() && !session->second->connected()) {
        const Session& away = *session->second;
        reason.until = context_.now.wall + std::max<Span>(away.deadline - context_.now.elapsed, 0);
        if (away.awaited) reason.code = Code::kReclaim;
        reason.text += fmt::format(", whose worker {} {} and has {} to reconnect", away.worker_name,
                                   away.awaited ? "was disconnected by a broker restart" : "is not connected",
                                   After(reason.until));
      } else {
        reason.text += ", which is running";
        if (const pull::LeaseTerms* terms = context_.state.pull_leases().Find(holder)) {
          reason.text += fmt::format(" under a lease that expires in {}", After(terms->deadline));
        }
      }
    } else if (hold->due == kNever) {
      reason.until = kNever;
      const auto failed = lifecycle_.Load(holder);
      const bool obsolete =
          failed.ok() && (!failed->has_spec() || !lifecycle_.FindNewerTask(*failed, lane->key.queue).empty());
      reason.text += obsolete
                         ? ", which has failed and cannot be redriven; delete that task, or run penstock key release"
                         : ", which is dead; redrive or delete that task, or release the key";
    } else if (const auto stored = lifecycle_.Load(holder);
               stored.ok() && stored->blocked() && hold->due > context_.now.wall) {
      reason.until = kNever;
      reason.text += ", which is a blocked workflow";
    } else if (stored.ok() && stored->record && !stored->record->release().empty() &&
               dispatcher_.FindWorkers(*lane->queue, stored->type).fitting.connected == 0) {
      reason.until = kNever;
      reason.text += ", which is waiting for a worker of release " + stored->record->release();
    } else if (hold->due > context_.now.wall) {
      // Its own reasons are not this task's; but it does not run before then.
      reason.until = hold->due;
      reason.text += fmt::format(", which runs again in {}", After(hold->due));
    } else {
      reason.text += ", which is waiting to run again";
    }
    for (size_t i = 1; lane->hold_at(i) != nullptr && lane->hold_at(i)->task != task.id; ++i) {
      reason.tasks.push_back(lane->hold_at(i)->task);
    }
    if (reason.tasks.size() > 1) reason.text += fmt::format(" (and by {} more of its batch)", reason.tasks.size() - 1);
    reasons->push_back(std::move(reason));
  }
  // The order of timers says nothing about the order of holders.
  const auto first = lane->has_several_holds() ? std::nullopt : dispatcher_.deliverer().FirstOf(lane);
  uint64_t before = tasks_before;
  if (before == 0 && hold == nullptr && first && *first != task.id) before = 1;  // nobody has counted; one at least
  if (before > 0 && hold != nullptr && hold->due != kNever) --before;            // it waits itself
  if (before == 0) return;
  WaitReason turn = Reason(Code::kKeyTurn, "");
  if (first && *first != task.id && *first != holder) {
    turn.tasks.push_back(*first);
    turn.text = fmt::format("it is behind task {} with the same key", first->ToString());
    if (before > 1) turn.text += fmt::format(", and {} more", before - 1);
  } else {
    turn.text = before == 1 ? "it is behind another task with the same key"
                            : fmt::format("it is behind {} tasks with the same key", before);
  }
  reasons->push_back(std::move(turn));
}

void Explainer::AddMeters(const Lifecycle::StoredTask& task, const Lane& lane, std::vector<WaitReason>* reasons) {
  Meters& meters = dispatcher_.meters();
  if (!meters.any()) return;
  const TaskPlace place = dispatcher_.deliverer().PlaceOf(lane, task.type);
  const TaskCost cost = meters.ledger().CostOf(task);
  const ThrottleRule* exceeded = meters.FindExceeded(place, cost, task.record.get());
  if (exceeded != nullptr) {
    std::string text = "it will be rejected, because " + costs::DescribeOversizedCost(*exceeded, cost);
    reasons->push_back({Code::kThrottled, std::move(text), {}, exceeded->name, kNever});
  }
  for (const MeterVerdict& closed : meters.CheckAll(place, cost)) {
    if (exceeded != nullptr && closed.key.throttle == exceeded->id) continue;
    if (closed.paused()) {
      const std::string what = closed.key.throttle == kPausedType
                                   ? fmt::format("type {}", context_.state.TypeName(task.type))
                               : closed.key.throttle == kPausedGroup ? "its group"
                                                                     : "its key";
      reasons->push_back(Paused(fmt::format("{} is paused in queue {}", what, lane.queue->name), closed.opens));
      continue;
    }
    WaitReason reason = Reason(closed.state == MeterState::kCooled ? Code::kCooling : Code::kThrottled,
                               meters.Explain(closed, cost), closed.opens);
    reason.throttle = meters.ThrottleOf(closed);
    if (closed.by_circuit) {
      reason.code = Code::kCircuitOpen;
      reason.tasks = meters.circuits().Find(closed.key)->probes;
      reason.tasks.resize(std::min(reason.tasks.size(), kTasksShown));
    } else if (closed.state == MeterState::kFull) {
      reason.tasks = meters.RunningOf(closed.key, kTasksShown);
      AddStuckHandlerOfThrottle(meters.FindStuck(closed.key), lane.key.queue, reason.throttle, reasons);
    }
    reasons->push_back(std::move(reason));
  }
}

}  // namespace penstock::broker
