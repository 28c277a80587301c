#include "broker/core/admin/queue_admin.h"

#include <algorithm>
#include <set>
#include <utility>

#include "broker/core/admin/deduplication_scope.h"
#include "broker/core/conditions/describe.h"
#include "broker/core/dead_letter/targets.h"
#include "broker/core/events/event_queue.h"
#include "broker/core/releases/counts.h"
#include "broker/core/routes/permissions.h"
#include "broker/core/state/queue_metadata.h"
#include "broker/core/tasks/waiting_bytes.h"
#include "broker/core/usage/limits.h"
#include "broker/model/chosen_settings.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Dead tasks looked through in one call, when only some are of the type asked for.
constexpr uint32_t kDeadTasksLooked = 100'000;
// Lanes looked through in one call for keys that are held.
constexpr int kLanesLooked = 10'000;

}  // namespace

void QueueAdmin::Restore() {
  pauses_.Restore();
  if (context_.options.paused) return;
  for (const auto& [name, queue] : context_.state.queues()) {
    QueueSettings resolved = Resolve(queue->settings, context_.options.queue_defaults);
    if (resolved == queue->settings && !std::exchange(queue->has_stored_warnings, false)) continue;
    queue->settings = std::move(resolved);
    PutQueueRecord(context_, *queue);
  }
}

QueueState* QueueAdmin::Find(Ticket ticket, std::string_view name) {
  QueueState* queue = context_.state.FindQueue(name);
  if (queue == nullptr) context_.ReplyTo(ticket, absl::NotFoundError(fmt::format("queue {} not found", name)));
  return queue;
}

QueueView QueueAdmin::View(QueueState* of) {
  const QueueState& queue = *of;
  QueueView view;
  view.id = queue.id;
  view.name = queue.name;
  view.settings = queue.settings;
  view.metadata = queue.metadata;
  view.paused = queue.paused();
  for (const auto& [part, until] : queue.pauses) view.pauses.push_back({part, until});
  view.draining = queue.draining;
  view.create_time = queue.create_time;
  view.counters = queue.counters;
  view.times = queue.times;
  view.waiting_bytes = queue.waiting_bytes;
  view.stored_bytes = queue.totals.stored();
  view.stored_bytes_incomplete = !context_.state.coverage().complete();
  view.settings.max_stored_bytes = usage::MaxStoredBytes(context_, queue);
  view.settings.max_retention = usage::MaxRetention(context_, queue);
  dispatcher_.Describe(of, &view);
  const SpanEstimate drained_in = estimator_.DrainedIn(queue);
  if (view.unhandled_types.empty()) view.drained_in = drained_in;
  dead_letters_.Describe(queue, &view);
  view.conditions = conditions::Describe(context_, lifecycle_, queue, view.oldest_available);
  view.suspended_routes = routes::DescribeSuspended(context_.options, queue.name, queue.settings);
  return view;
}

void QueueAdmin::Apply(const QueueCommand& command) {
  QueueReply reply;
  dispatcher_.Prepare();
  if (command.settings.dead_letter_queue || command.settings.reset.Has(Setting::kDeadLetterQueue) ||
      command.verb == QueueVerb::kDelete) {
    dead_letters_.Invalidate();
  }
  absl::Status status = Change(command, &reply);
  if (!status.ok()) return context_.ReplyTo(command.ticket, std::move(status));
  if (command.verb != QueueVerb::kGet) context_.effects.needs_sync = true;
  context_.ReplyTo(command.ticket, std::move(reply));
}

absl::Status QueueAdmin::Change(const QueueCommand& command, QueueReply* reply) {
  QueueState* queue = context_.state.FindQueue(command.queue);
  if (command.verb == QueueVerb::kCreate || (command.allow_missing && queue == nullptr)) {
    if (queue != nullptr) return absl::AlreadyExistsError(fmt::format("queue {} already exists", command.queue));
    ASSIGN_OR_RETURN(queue, Create(command));
    reply->queue = View(queue);
    return absl::OkStatus();
  }
  if (queue == nullptr) return absl::NotFoundError(fmt::format("queue {} not found", command.queue));
  switch (command.verb) {
    case QueueVerb::kCreate:
      break;
    case QueueVerb::kGet:
      reply->queue = View(queue);
      dispatcher_.cooldowns().DescribeShared(*queue, &reply->queue);
      if (!reply->queue.dead_letter_sources.empty()) {
        reply->dead_letter_sources = dead_letter::SourcesOf(context_.state, queue->name);
      }
      return absl::OkStatus();
    case QueueVerb::kUpdate:
      RETURN_IF_ERROR(Update(command, queue));
      break;
    case QueueVerb::kPause:
      RETURN_IF_ERROR(
          pauses_.Pause(queue, command.part, command.duration == 0 ? kNever : context_.now.wall + command.duration));
      break;
    case QueueVerb::kResume:
      pauses_.Resume(queue, command.part);
      if (command.part == QueuePart()) queue->draining = false;
      break;
    case QueueVerb::kDrain:
      queue->draining = true;
      break;
    case QueueVerb::kPurge:
      reply->purged = Purge(queue);
      context_.Fact(LogFact::Kind::kQueuePurged, FormatLogMessage("queue={} tasks={}", queue->name, reply->purged));
      reply->queue = View(queue);
      return absl::OkStatus();
    case QueueVerb::kDelete:
      return Delete(queue, command.force);
  }
  Changed(*queue);
  reply->queue = View(queue);
  return absl::OkStatus();
}

absl::StatusOr<QueueState*> QueueAdmin::Create(const QueueCommand& command) {
  ASSIGN_OR_RETURN(QueueSettings settings, ChangeSettings(command, context_.options.queue_defaults));
  ASSIGN_OR_RETURN(auto metadata, ChangeMetadata(QueueMetadata::Empty(), command, context_.WallNow()));
  ASSIGN_OR_RETURN(QueueState * queue, enqueuer_.QueueFor(command.queue));
  queue->metadata = std::move(metadata);
  queue->settings = std::move(settings);
  SetWeights(queue);
  StartCountingBytes(context_, lifecycle_, queue, 0);
  PutQueueRecord(context_, *queue);
  return queue;
}

absl::Status QueueAdmin::Update(const QueueCommand& command, QueueState* queue) {
  ASSIGN_OR_RETURN(QueueSettings settings, ChangeSettings(command, queue->settings));
  RETURN_IF_ERROR(CheckDeduplicationScope(context_, lifecycle_, *queue, command));
  ASSIGN_OR_RETURN(queue->metadata, ChangeMetadata(queue->metadata, command, context_.WallNow()));
  const QueueSettings before = std::exchange(queue->settings, std::move(settings));
  if (queue->settings.drop_oldest != before.drop_oldest) dispatcher_.RefreshDropOrder(*queue);
  SetWeights(queue);
  StartCountingBytes(context_, lifecycle_, queue, before.max_waiting_bytes);
  if (!queue->settings.dead_blocks_key) ReleaseDeadKeys(*queue);
  return absl::OkStatus();
}

absl::StatusOr<QueueSettings> QueueAdmin::ChangeSettings(const QueueCommand& command, const QueueSettings& before) {
  const QueueSettingsChange& change = command.settings;
  QueueSettings settings = WithChange(before, change, context_.options.queue_defaults);
  // Removing the last limit of a queue that drops tasks is valid: it then keeps everything.
  if (change.drop_oldest.value_or(false) && settings.max_waiting == 0 && settings.max_waiting_bytes == 0) {
    return InvalidField("queue.settings.overflow_policy",
                        "has no effect without a limit; also set max_waiting or max_waiting_bytes, or omit it");
  }
  if (settings.group_weights.size() > QueueSettings::kMaxGroupWeights) {
    return InvalidField("queue.settings.group_weights",
                        fmt::format("the queue would have {} weights, but the limit is {}; remove some first",
                                    settings.group_weights.size(), QueueSettings::kMaxGroupWeights));
  }
  RETURN_IF_ERROR(dead_letter::CheckTarget(context_.state, command));
  RETURN_IF_ERROR(events::CheckTarget(context_.state, command, settings.events.queue));

  if (change.dead_letter_queue) settings.dead_letter_owner = command.route_owner;
  if (settings.dead_letter_queue.empty()) settings.dead_letter_owner.clear();
  if (!settings.events.enabled()) {
    settings.events_owner.clear();
  } else if (change.events || change.reset.HasAny(SettingsAt("events"))) {
    // The API has checked only the fields in the request, but the caller takes over the stored ones too.
    settings.events_owner = command.route_owner;
    RETURN_IF_ERROR(routes::CheckEvents(context_.options, command.queue, settings));
  }
  return settings;
}

void QueueAdmin::Changed(const QueueState& queue) {
  PutQueueRecord(context_, queue);
  dispatcher_.RefreshQueue(queue);
  context_.Fact(LogFact::Kind::kQueueChanged, FormatLogMessage("queue={} paused={} pauses={} draining={}", queue.name,
                                                               queue.paused(), queue.pauses.size(), queue.draining));
}

void QueueAdmin::Tick() {
  for (const QueueState* queue : pauses_.EndDue()) Changed(*queue);
}

// The lanes leave at once, and with them the tasks; the janitor clears their blocks and records away afterwards.
uint64_t QueueAdmin::Purge(QueueState* queue) {
  const QueueCounters& counters = queue->counters;
  const uint64_t purged = counters.scheduled + counters.available + counters.retryable + counters.blocked;
  const std::vector<LaneId> lanes(queue->lanes.begin(), queue->lanes.end());
  for (LaneId id : lanes) {
    Lane* lane = context_.state.FindLane(id);
    dispatcher_.Drop(lane);
    timers_.Drop(lane);
    // A key whose task runs stays its own, or the next of that key would run beside it.
    const LaneKey key = lane->key;
    const uint64_t group = lane->group;
    const std::vector<KeyHold> holds = lane->CopyHolds();
    context_.state.PurgeLane(lane);
    for (const KeyHold& hold : holds) {
      if (context_.state.FindLeaseIn(queue->id, hold.task) == nullptr) continue;
      context_.state.PutHold(lifecycle_.LaneFor(key, group), hold);
    }
  }
  context_.state.Count(queue, Counter::kScheduled, -static_cast<int64_t>(counters.scheduled));
  context_.state.Count(queue, Counter::kAvailable, -static_cast<int64_t>(counters.available));
  context_.state.Count(queue, Counter::kRetryable, -static_cast<int64_t>(counters.retryable));
  context_.state.Count(queue, Counter::kBlocked, -static_cast<int64_t>(counters.blocked));
  if (queue->waiting_bytes != 0) context_.state.SetBytes(queue, 0);
  lifecycle_.FailPurgedWatches();
  return purged;
}

// Dead tasks block their keys no longer.
void QueueAdmin::ReleaseDeadKeys(const QueueState& queue) {
  for (LaneId id : queue.lanes) {
    Lane* lane = context_.state.FindLane(id);
    for (const KeyHold& hold : lane->CopyHolds()) {
      if (hold.due == kNever && context_.state.FindLeaseIn(queue.id, hold.task) == nullptr)
        context_.state.RemoveHold(lane, hold.task);
    }
  }
}

std::optional<PauseView> QueueAdmin::PauseOf(const QueueState& queue, uint64_t key) const {
  const Meters& meters = dispatcher_.meters();
  const QueuePart part{CoolScope::kKey, ""};
  if (const Time until = meters.PausedUntil(Meters::PauseKey(queue.id, part.scope, key))) return {{part, until, false}};
  if (const Time until = meters.CooledUntil(part.scope, {queue.id, TypeId(), 0, key})) return {{part, until, true}};
  return std::nullopt;
}

void QueueAdmin::Apply(const ListKeysCommand& command) {
  const QueueState* queue = Find(command.ticket, command.queue);
  if (queue == nullptr) return;
  KeysReply reply;
  int looked = 0;
  for (auto it = queue->lanes.lower_bound(command.from_lane); it != queue->lanes.end(); ++it) {
    if (reply.keys.size() == command.limit || ++looked > kLanesLooked) {
      reply.more = true;
      reply.next_lane = *it;
      break;
    }
    const Lane* lane = context_.state.FindLane(*it);
    if (lane->hold() == nullptr) continue;
    KeyView view;
    view.holder = lane->hold()->task;
    view.waiting = lane->fresh_count + lane->timed_count();
    if (lane->hold()->due != kNever) {
      --view.waiting;  // it waits itself
      view.due = lane->hold()->due;
      view.state = lane->hold()->due > context_.now.wall ? State::kRetryable : State::kAvailable;
      if (view.state == State::kRetryable && queue->counters.blocked > 0) {
        if (const auto holder = lifecycle_.Load(view.holder); holder.ok() && holder->blocked())
          view.state = State::kBlocked;
      }
      if (view.due == flows::kIndefinite) view.due = 0;
    } else if (context_.state.FindLeaseIn(queue->id, view.holder) == nullptr) {
      view.state = State::kDead;
    }
    view.pause = PauseOf(*queue, lane->key.name);
    if (view.state != State::kBlocked) view.drained_in = estimator_.DrainedIn(*lane);
    reply.keys.push_back(view);
  }
  context_.ReplyTo(command.ticket, std::move(reply));
}

void QueueAdmin::Apply(const ReleaseKeyCommand& command) {
  const QueueState* queue = Find(command.ticket, command.queue);
  if (queue == nullptr) return;
  Lane* lane = context_.state.FindLane(LaneKey::Fifo(queue->id, NameHash(command.key)));
  if (lane == nullptr || lane->hold() == nullptr) {
    return context_.ReplyTo(command.ticket, absl::NotFoundError("no task holds this key"));
  }
  const TaskId holder = lane->hold()->task;
  if (const Lease* lease = context_.state.FindLeaseIn(queue->id, holder)) {
    const char* remedy = lease->pulled
                             ? "cancel it twice to release the key, or requeue it with penstock task retry --force"
                             : "cancel it to release the key";
    return context_.ReplyTo(command.ticket,
                            absl::FailedPreconditionError(
                                fmt::format("task {} holds this key and is running; {}", holder.ToString(), remedy)));
  }
  context_.state.RemoveHold(lane, holder);
  context_.effects.needs_sync = true;
  context_.Fact(LogFact::Kind::kKeyReleased, FormatLogMessage("queue={} task={}", queue->name, holder.ToString()));
  context_.ReplyTo(command.ticket, absl::OkStatus());
}

absl::Status QueueAdmin::Delete(QueueState* queue, bool force) {
  const QueueCounters& counters = queue->counters;
  if (counters.running > 0) {
    return absl::FailedPreconditionError(
        fmt::format("queue {} has {} running tasks; pause it, wait for them or cancel them, then delete it",
                    queue->name, counters.running));
  }
  const uint64_t waiting = counters.scheduled + counters.available + counters.retryable + counters.blocked;
  if (!force && waiting + counters.dead > 0) {
    return absl::FailedPreconditionError(
        fmt::format("queue {} has {} waiting and {} dead tasks; set force to delete them too", queue->name, waiting,
                    counters.dead));
  }
  Purge(queue);
  // The janitor forgets its dead tasks, and what else is left of it.
  context_.queue_deleted = true;
  context_.commit.Delete(Family::kMeta, context_.keys.Queue(queue->id));
  releases::DeleteCounts(context_, *queue);
  context_.Fact(LogFact::Kind::kQueueDeleted, FormatLogMessage("queue={}", queue->name));
  lifecycle_.EndSubscriptions(*queue);
  context_.schedule_runs.QueueDeleted(queue->name);
  pauses_.Forget(queue);
  enqueuer_.Forget(queue->name);
  dispatcher_.Forget(*queue);
  estimator_.Forget(queue->id);
  context_.stats.MarkChanged(queue);
  context_.stats.Close(queue);
  context_.state.RemoveQueue(queue);
  return absl::OkStatus();
}

void QueueAdmin::Apply(const DeadTasksCommand& command, absl::FunctionRef<TaskId(TaskId)> find_compensated) {
  QueueState* queue = Find(command.ticket, command.queue);
  if (queue == nullptr) return;
  const TypeId type = context_.state.FindBaseType(command.type);
  if (type.empty() && !command.type.empty()) {
    return context_.ReplyTo(command.ticket, DeadTasksReply{0, queue->counters.dead, true});
  }
  // Collected first: what is done to them changes the index that is scanned. With a type, others are passed over,
  // within a bound.
  std::vector<std::pair<TaskId, records::TaskRecord>> chosen;
  std::set<TaskId> compensated;
  uint64_t superseded = 0;
  uint64_t expired = 0;
  const auto may_redrive = [&](TaskId task) {
    if (const Obsolete obsolete = lifecycle_.FindObsolete(task); obsolete != Obsolete::kNo) {
      ++(obsolete == Obsolete::kSuperseded ? superseded : expired);
      return false;
    }
    const TaskId workflow = find_compensated(task);
    if (!workflow.empty() && compensated.size() < flows::kMaxListedCompensated) compensated.insert(workflow);
    return workflow.empty() && lifecycle_.MayRedrive(task);
  };
  uint32_t looked_at = 0;
  bool exhausted = true;
  const std::string prefix = context_.keys.DonePrefix(queue->id, State::kDead);
  const std::string end = context_.keys.DonePrefix(queue->id, static_cast<State>(static_cast<int>(State::kDead) + 1));
  absl::Status status = context_.commit.Scan(Family::kIndex, prefix, end, [&](std::string_view key, auto) {
    if (chosen.size() == command.limit || looked_at == kDeadTasksLooked) {
      exhausted = false;
      return false;
    }
    ++looked_at;
    Decoder decoder(key);
    decoder.Raw(1 + 1 + 4 + 1 + 8);
    const TaskId task(decoder.Big64());
    auto record = GetRecord<records::TaskRecord>(context_.commit, Family::kTasks, context_.keys.TaskRecord(task));
    if (!record.ok()) {
      context_.Unreadable(record.status(), "task " + task.ToString());
    } else if (type.empty() || context_.state.BaseType(TypeId(record->type_id())) == type) {
      if (command.verb == DeadVerb::kRedrive && !may_redrive(task)) return true;
      chosen.emplace_back(task, *std::move(record));
    }
    return true;
  });
  if (!status.ok()) return context_.ReplyTo(command.ticket, std::move(status));
  uint64_t changed = 0;
  for (auto& [task, record] : chosen) {
    if (command.verb == DeadVerb::kPurge) {
      lifecycle_.Forget(task, record, Lifecycle::Forgetting::kPurged);
      ++changed;
    } else if (auto stored = lifecycle_.Load(task); stored.ok() && stored->block != nullptr) {
      // A child revives its ancestors, which may be among the chosen. One that its parent has given up stays dead.
      const bool revived = static_cast<State>(stored->record->state()) != State::kDead;
      if (revived || lifecycle_.Redrive(*std::move(stored)).ok()) ++changed;
    }
  }
  context_.effects.needs_sync = true;
  context_.ReplyTo(
      command.ticket,
      DeadTasksReply{
          changed, queue->counters.dead, exhausted, {compensated.begin(), compensated.end()}, superseded, expired});
}

}  // namespace penstock::broker
