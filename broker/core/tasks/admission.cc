#include "broker/core/tasks/admission.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/events/event_queue.h"
#include "broker/core/files/task_files.h"
#include "broker/core/quota/enforce.h"
#include "broker/core/usage/limits.h"
#include "broker/model/labels.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

// Given up beyond what an enqueue brings, where a limit was lowered: so it comes down in bounded steps.
constexpr uint64_t kDropsMax = 1'000;
constexpr uint64_t kDropBytesMax = 16 << 20;
// How much a change of options may add to a TaskSpec.
constexpr size_t kOptionBytes = 64;
// When a full queue, or the broker, may have room again.
constexpr absl::Duration kFullRetry = absl::Seconds(1);

// How much is too much, if so much is added to what is there.
uint64_t Excess(uint64_t there, uint64_t added, uint64_t limit) {
  if (limit == 0 || added == 0 || there + added <= limit) return 0;
  return there + added - limit;
}

absl::Status CheckTakesTasks(const QueueState& queue) {
  if (!queue.draining) return absl::OkStatus();
  return absl::FailedPreconditionError(fmt::format(
      "queue {} is draining and does not accept tasks; to accept them again, run `penstock queue resume {}`",
      queue.name, queue.name));
}

absl::Status QueueOfOtherPartition(const CoreOptions& options, std::string_view queue) {
  return absl::InvalidArgumentError(
      fmt::format("queue {} belongs to partition {} since cluster.partitions was changed, so partition {} cannot add "
                  "tasks to it; use a queue of the same partition",
                  queue, options.placement.Of(queue), options.partition));
}

}  // namespace

// --- places ---

absl::StatusOr<QueueState*> Admission::QueueFor(std::string_view name) {
  if (!context_.options.Owns(name)) return QueueOfOtherPartition(context_.options, name);
  if (QueueState* queue = context_.state.FindQueue(name)) return queue;
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [other, state] : context_.state.queues()) count(other, 1);
  };
  if (!queue_limit_.Admits(name, context_.state.queues().size(), 1, usage)) {
    return LimitReached("limits.queues",
                        fmt::format("the limit of {} queues has been reached; delete some, or raise limits.queues",
                                    context_.options.max_queues));
  }
  return CreateQueue(name);
}

QueueState* Admission::CreateQueue(std::string_view name) {
  QueueState* queue = context_.state.AddQueue(QueueId(context_.state.next().queue++), std::string(name));
  queue->settings = context_.options.queue_defaults;
  queue->quotas = context_.quotas.Covering(name);
  queue->create_time = context_.now.wall;
  context_.Fact(LogFact::Kind::kQueueCreated, FormatLogMessage("queue={}", name));
  context_.stats.MarkChanged(queue);
  PutQueueRecord(context_, *queue);
  return queue;
}

absl::StatusOr<TypeId> Admission::TypeFor(std::string_view name, std::string_view labels, std::string_view queue) {
  TypeId type = context_.state.FindType(name, labels);
  if (!type.empty()) return type;
  // A source must be able to report the message whose type exceeds the limit.
  if (name == "penstock.source.rejected" && labels.empty()) return CreateType(name, labels, queue);
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [first_queue, types] : context_.state.types_by_queue()) count(first_queue, types);
  };
  if (!type_limit_.Admits(queue, context_.state.type_count(), 1, usage)) {
    return LimitReached(
        "limits.types",
        fmt::format("the limit of {} task types has been reached (each set of worker labels counts separately); raise "
                    "limits.types, or move variable data from the type to the payload",
                    context_.options.max_types));
  }
  return CreateType(name, labels, queue);
}

TypeId Admission::CreateType(std::string_view name, std::string_view labels, std::string_view queue) {
  const TypeId type(context_.state.next().type++);
  context_.state.AddType(type, std::string(name), std::string(labels));
  records::TypeRecord record;
  record.set_name(std::string(name));
  if (context_.options.isolates_queues()) record.set_queue(std::string(queue));
  ++context_.state.types_by_queue()[record.queue()];
  SetLabels(labels, record.mutable_labels());
  context_.Put(Family::kMeta, context_.keys.Type(type), record);
  return type;
}

absl::StatusOr<Place> Admission::FindPlace(const NewTask& task) {
  if (last_.queue == nullptr || task.queue != last_queue_ || task.type != last_type_ || task.labels != last_labels_) {
    last_.queue = nullptr;
    ASSIGN_OR_RETURN(QueueState * queue, QueueFor(task.queue));
    ASSIGN_OR_RETURN(last_.type, TypeFor(task.type, task.labels, task.queue));
    last_.queue = queue;
    last_queue_ = task.queue;
    last_type_ = task.type;
    last_labels_ = task.labels;
  }
  Place place = last_;
  place.group = task.group.empty() ? 0 : NameHash(task.group);
  place.lane = task.key.empty() ? LaneKey{place.queue->id, place.type, task.priority, false, place.group}
                                : LaneKey::Fifo(place.queue->id, NameHash(task.key));
  return place;
}

Place Admission::ForcePlace(const NewTask& task) {
  if (context_.state.FindQueue(task.queue) == nullptr) CreateQueue(task.queue);
  if (context_.state.FindType(task.type, task.labels).empty()) CreateType(task.type, task.labels, task.queue);
  return FindPlace(task).value();
}

// --- one look at each task ---

// Queues and types that were made for a command that is refused later stay, empty: names cost little, a half-made
// enqueue would cost the promise.
absl::Status Admission::Admit(const std::vector<NewTask>& tasks, TaskId ending, const QueueState* source) {
  RETURN_IF_ERROR(LookAtTasks(tasks, ending, /*backpressure=*/true));
  RETURN_IF_ERROR(CheckLanes());
  if (limits_stored_bytes_) RETURN_IF_ERROR(CheckStoredBytes());
  if (context_.quotas.any()) RETURN_IF_ERROR(CheckQuotas(source));
  return CheckRoom(ending, /*backpressure=*/true);
}

absl::Status Admission::AdmitFollowUps(const std::vector<NewTask>& tasks, TaskId completed) {
  RETURN_IF_ERROR(LookAtTasks(tasks, completed, /*backpressure=*/false));
  return CheckRoom(completed, /*backpressure=*/false);
}

absl::Status Admission::LookAtTasks(const std::vector<NewTask>& tasks, TaskId ending, bool backpressure) {
  candidates_.clear();
  needs_.clear();
  if (!keys_.empty()) {
    keys_.clear();
    added_keys_.clear();
  }
  holders_may_change_ = !ending.empty();
  ending_ = ending;
  follow_ups_ = !backpressure;
  limits_stored_bytes_ = context_.options.max_stored_bytes != 0;
  candidates_.reserve(tasks.size());
  for (const NewTask& task : tasks) {
    ASSIGN_OR_RETURN(const Place place, FindPlace(task));
    if (place.queue->draining && backpressure) return CheckTakesTasks(*place.queue);
    Candidate& candidate = candidates_.emplace_back();
    candidate.place = place;
    candidate.bytes = task.spec.size();
    if (task.has_files) RETURN_IF_ERROR(lifecycle_.files().CheckInputs(task.spec));
    if (!task.unique_key.empty()) RETURN_IF_ERROR(LookAtKey(task, ending, &candidate));
    if (task.labels == flows::kGraphLabel && backpressure && !candidate.holder) RETURN_IF_ERROR(CheckStepQueues(task));
    // Follow-up tasks are exempt, because rejecting them would fail a completion.
    if (place.queue->settings.events.enabled() && ending.empty() && !candidate.holder) {
      RETURN_IF_ERROR(events::CheckRoom(context_.state, place.queue));
    }
    limits_stored_bytes_ |= place.queue->settings.max_stored_bytes != 0;
    if (!place.queue->limited()) continue;
    Need* need = NeedOf(place.queue);
    if (need == nullptr) need = &needs_.emplace_back(place.queue);
    ++need->tasks;
    need->bytes += candidate.bytes;
  }
  return absl::OkStatus();
}

absl::Status Admission::CheckStepQueues(const NewTask& graph) {
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(graph.spec, &spec));
  std::vector<const v1::TaskSpec*> tasks = {&spec};
  while (!tasks.empty()) {
    const v1::TaskSpec& task = *tasks.back();
    tasks.pop_back();
    for (const v1::WorkflowStep& step : task.workflow().steps()) tasks.push_back(&step.task());
    if (context_.quotas.any() && !task.queue().empty() && task.queue() != graph.queue) {
      const QueueState* root = context_.state.FindQueue(graph.queue);
      quota::Request request;
      request.Add(context_.quotas.Covering(task.queue()), task.queue(), task.ByteSizeLong(), root);
      RETURN_IF_ERROR(request.Check(context_));
    }
    QueueState* queue = task.queue() == graph.queue ? nullptr : context_.state.FindQueue(task.queue());
    if (queue == nullptr) continue;
    RETURN_IF_ERROR(CheckTakesTasks(*queue));
    if (ending_.empty()) RETURN_IF_ERROR(events::CheckRoom(context_.state, queue));
    RETURN_IF_ERROR(usage::CheckRoom(context_, queue, 1, task.ByteSizeLong()));
    Need need(queue);
    need.tasks = need.bytes = 1;
    RETURN_IF_ERROR(Judge(&need, /*may_drop=*/false));
  }
  return absl::OkStatus();
}

absl::Status Admission::LookAtKey(const NewTask& task, TaskId ending, Candidate* candidate) {
  // A key whose record is damaged may be taken: it must not be given away again.
  const auto unreadable = [&](const absl::Status& status) {
    return Annotate(status, fmt::format("the unique key {} of queue {}", task.unique_key, task.queue));
  };
  const QueueId queue = candidate->place.queue->id;
  const absl::StatusOr<std::string> name = lifecycle_.NameUniqueKey(queue, task, ending);
  if (!name.ok()) return unreadable(name.status());
  candidate->unique_key = context_.keys.Unique(queue, *name);
  candidate->key_repeats = !keys_.insert(candidate->unique_key).second;
  candidate->keeps_holder = task.unique_conflict == UniqueConflict::kKeep;
  const auto found = FindHolder(*candidate, ending);
  if (!found.ok()) return unreadable(found.status());
  static_cast<KeyLookup&>(*candidate) = *found;
  candidate->adds_task = !found->holder && added_keys_.insert(candidate->unique_key).second;
  return absl::OkStatus();
}

absl::StatusOr<Admission::KeyLookup> Admission::FindHolder(const Candidate& candidate, TaskId ending) const {
  const auto record = GetRecord<records::UniqueRecord>(context_.commit, Family::kIndex, candidate.unique_key);
  if (absl::IsNotFound(record.status())) return KeyLookup();
  RETURN_IF_ERROR(record.status());
  const TaskId holder(record->task_id());
  if (!lifecycle_.IsHeld(*record)) return KeyLookup{.holder = std::nullopt, .previous = holder};
  const bool has_window = record->until() != 0;
  if (holder == ending || !candidate.keeps_holder) {
    if (const auto successor = lifecycle_.SuccessorOf(*record)) return KeyLookup{successor->id};
  }
  if (candidate.keeps_holder && (has_window || holder != ending)) return KeyLookup{holder, has_window};
  if (holder == ending) return KeyLookup();

  block_.Close();  // it may contain the holder
  const auto stored = lifecycle_.Load(holder);
  if (absl::IsNotFound(stored.status())) return KeyLookup();
  RETURN_IF_ERROR(stored.status());
  if (lifecycle_.MayBeReplaced(*stored)) return KeyLookup{holder};
  // A window outlasts a holder that has finished, or has lost its key to a dead-letter route.
  const bool active = lifecycle_.Unfinished(holder) && stored->block != nullptr && !stored->extras().unique_key.empty();
  return KeyLookup{.holder = std::nullopt, .is_successor = active, .previous = holder};
}

Admission::KeyLookup Admission::HolderOf(const Candidate& candidate) const {
  if (!candidate.key_repeats && !holders_may_change_) return static_cast<const KeyLookup&>(candidate);
  // A workflow that only waits for its children to end passes its key to its successor.
  const bool has_stopped = !ending_.empty() && context_.state.FindLease(ending_) == nullptr;
  const auto found = FindHolder(candidate, has_stopped ? ending_ : TaskId());
  if (!found.ok()) context_.Unreadable(found.status(), "a unique key");
  return found.value_or(KeyLookup());
}

// --- lanes ---

absl::Status Admission::CheckLanes() {
  const size_t there = context_.state.lane_count();
  if (there + candidates_.size() <= context_.options.max_lanes) return absl::OkStatus();
  absl::flat_hash_set<LaneKey> added;
  for (const Candidate& candidate : candidates_) {
    const bool is_duplicate = candidate.holder && candidate.keeps_holder;
    if (!is_duplicate && context_.state.FindLane(candidate.place.lane) == nullptr) added.insert(candidate.place.lane);
  }
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [name, queue] : context_.state.queues()) count(name, queue->lanes.size());
  };
  absl::btree_map<std::string_view, size_t> by_queue;
  for (const LaneKey& lane : added) ++by_queue[context_.state.FindQueue(lane.queue)->name];
  const auto admits = [&](const auto& entry) {
    return lane_limit_.Admits(entry.first, there + added.size() - entry.second, entry.second, usage);
  };
  if (std::all_of(by_queue.begin(), by_queue.end(), admits)) return absl::OkStatus();
  return LimitReached(
      "limits.lanes",
      fmt::format("there are {} lanes, and {} more would exceed limits.lanes ({}); each FIFO key with tasks uses one, "
                  "as does each group of a type; retry later, add workers, or raise the limit",
                  there, added.size(), context_.options.max_lanes),
      kFullRetry);
}

// --- queues with a limit ---

absl::Status Admission::CheckStoredBytes() {
  absl::btree_map<QueueId, std::pair<uint64_t, uint64_t>> by_queue;
  for (const Candidate& candidate : candidates_) {
    if (!candidate.adds_task && candidate.keeps_holder) continue;
    auto& [tasks, bytes] = by_queue[candidate.place.queue->id];
    ++tasks;
    bytes += candidate.bytes;
  }
  for (const auto& [queue, added] : by_queue) {
    RETURN_IF_ERROR(usage::CheckRoom(context_, context_.state.FindQueue(queue), added.first, added.second));
  }
  return absl::OkStatus();
}

absl::Status Admission::CheckQuotas(const QueueState* source) {
  quota::Request request;
  for (const Candidate& candidate : candidates_) {
    const QueueState& queue = *candidate.place.queue;
    if (candidate.adds_task || !candidate.keeps_holder) request.Add(queue.quotas, queue.name, candidate.bytes, source);
  }
  return request.Check(context_);
}

Admission::Need* Admission::NeedOf(const QueueState* queue) {
  const auto found = std::find_if(needs_.begin(), needs_.end(), [&](const Need& need) { return need.queue == queue; });
  return found == needs_.end() ? nullptr : &*found;
}

bool Admission::Need::full() const {
  return Excess(waiting, tasks, queue->settings.max_waiting) > 0 ||
         Excess(waiting_bytes, bytes, queue->settings.max_waiting_bytes) > 0;
}

absl::Status Admission::CheckRoom(TaskId ending, bool backpressure) {
  if (std::none_of(needs_.begin(), needs_.end(), [](const Need& need) { return need.full(); })) return absl::OkStatus();
  block_.Close();  // its tasks are in no lane yet
  MeasureExactly(ending);
  for (Need& need : needs_) {
    const auto refused = need.queue->times.refused;
    absl::Status status = Judge(&need, /*may_drop=*/true);
    if (status.ok()) continue;
    if (backpressure) return status;
    need.queue->times.refused = refused;
    need.drop_tasks = need.drop_bytes = 0;
  }
  return absl::OkStatus();
}

void Admission::MeasureExactly(TaskId ending) {
  for (Need& need : needs_) need = Need(need.queue);
  held_.clear();
  if (!ending.empty() && context_.state.FindLease(ending) == nullptr) {
    const auto stored = lifecycle_.Load(ending);
    for (Need& need : needs_) {
      if (!stored.ok() || stored->block == nullptr || need.queue->id != stored->lane.queue) continue;
      if (stored->blocked()) continue;
      --need.waiting;
      if (need.queue->counts_bytes_of(ending)) need.waiting_bytes -= stored->spec().size();
    }
  }
  for (const Candidate& candidate : candidates_) {
    Need* need = NeedOf(candidate.place.queue);
    if (need == nullptr) continue;
    if (candidate.adds_task) {
      ++need->tasks;
      need->bytes += candidate.bytes;
      continue;
    }
    uint64_t more = candidate.keeps_holder ? 0 : candidate.bytes;
    const bool known = candidate.holder && !candidate.key_repeats;
    if (more > 0 && known) {
      const auto stored = lifecycle_.Load(*candidate.holder);
      const bool replaced = stored.ok() && lifecycle_.MayBeReplaced(*stored);
      const bool counted = replaced && need->queue->counts_bytes_of(*candidate.holder);
      more -= counted ? std::min<uint64_t>(more, stored->spec().size()) : more;
    }
    need->bytes += more;
    // A holder that is given up to make room leaves the candidate without a place.
    if (known && !candidate.held_for_a_time && lifecycle_.Unfinished(*candidate.holder) &&
        context_.state.FindLease(*candidate.holder) == nullptr) {
      ++need->held_tasks;
      need->held_bytes += candidate.bytes - more;
      held_[*candidate.holder] = candidate.bytes - more;
    }
  }
}

absl::Status Admission::Judge(Need* need, bool may_drop) {
  if (!need->full()) return absl::OkStatus();
  const QueueState& queue = *need->queue;
  const QueueSettings& settings = queue.settings;
  const bool drops = may_drop && settings.drop_oldest;
  const uint64_t tasks_over = Excess(need->waiting, need->tasks, settings.max_waiting);
  const uint64_t bytes_over = Excess(need->waiting_bytes, need->bytes, settings.max_waiting_bytes);
  const auto refuse = [&](std::string_view remedy, absl::Duration retry) {
    need->queue->times.refused += std::max<uint64_t>(need->tasks, 1);
    if (tasks_over > 0) {
      return LimitReached("max_waiting",
                          fmt::format("queue {} is full: {} waiting and {} new tasks exceed its max_waiting of {}; {}",
                                      queue.name, queue.waiting(), need->tasks, settings.max_waiting, remedy),
                          retry);
    }
    need->queue->recent.rejection_time = context_.now.wall;
    need->queue->recent.rejected_bytes = need->bytes;
    return LimitReached(
        "max_waiting_bytes",
        fmt::format("queue {} is full: {} waiting and {} new bytes exceed its max_waiting_bytes of {}; {}", queue.name,
                    queue.waiting_bytes, need->bytes, settings.max_waiting_bytes, remedy),
        retry);
  };
  // What is given up may have had the unique keys of these.
  const uint64_t tasks_most = need->tasks + (drops ? need->held_tasks : 0);
  const uint64_t bytes_most = need->bytes + (drops ? need->held_bytes : 0);
  if ((settings.max_waiting != 0 && tasks_most > settings.max_waiting) ||
      (settings.max_waiting_bytes != 0 && bytes_most > settings.max_waiting_bytes)) {
    return refuse("enqueue a smaller batch, or raise the limit", absl::ZeroDuration());
  }
  if (!drops) return refuse("retry later, add workers, or raise the limit", kFullRetry);
  need->drop_tasks = std::min(tasks_over, need->tasks + kDropsMax);
  need->drop_bytes = std::min(bytes_over, need->bytes + kDropBytesMax);
  // With room for those whose unique keys may be freed by it; and what leaves of itself cannot be given up.
  const uint64_t held_tasks = (settings.max_waiting == 0 ? 0 : need->held_tasks) + queue.waiting() - need->waiting;
  const uint64_t held_bytes =
      (settings.max_waiting_bytes == 0 ? 0 : need->held_bytes) + queue.waiting_bytes - need->waiting_bytes;
  if (dispatcher_.CanDrop(queue, need->drop_tasks + held_tasks, need->drop_bytes + held_bytes)) return absl::OkStatus();
  return refuse(
      "the waiting tasks are scheduled, have FIFO keys or are started workflows, so they cannot be dropped; "
      "retry later, or raise the limit",
      kFullRetry);
}

const std::vector<Admission::Candidate>& Admission::MakeRoom() {
  for (Need& need : needs_) {
    QueueState& queue = *need.queue;
    // What leaves of itself.
    const uint64_t leaving = queue.waiting() - need.waiting;
    const uint64_t leaving_bytes = queue.waiting_bytes - need.waiting_bytes;
    uint64_t tasks = need.drop_tasks;
    uint64_t bytes = need.drop_bytes;
    while (tasks + bytes > 0) {
      holders_may_change_ = true;
      const std::vector<TaskId> dropped = dispatcher_.DropOldest(&queue, tasks, bytes);
      // A new task whose unique key one of them had needs room of its own now; there may be some.
      tasks = 0;
      bytes = 0;
      for (TaskId task : dropped) {
        const auto held = held_.find(task);
        if (held == held_.end()) continue;
        ++tasks;
        bytes += held->second;
      }
      need.tasks += tasks;
      need.bytes += bytes;
      tasks = std::min(tasks, Excess(queue.waiting() - leaving, need.tasks, queue.settings.max_waiting));
      bytes =
          std::min(bytes, Excess(queue.waiting_bytes - leaving_bytes, need.bytes, queue.settings.max_waiting_bytes));
    }
  }
  return candidates_;
}

// --- a task that becomes another ---

absl::StatusOr<Place> Admission::AdmitChange(const Lifecycle::StoredTask& stored, const NewTask& task) {
  ASSIGN_OR_RETURN(Place place, FindPlace(task));
  place.SetPrecedence(PrecedenceBits(stored.type));
  const QueueState& queue = *place.queue;
  const bool moves = queue.id != stored.lane.queue;
  if (moves) RETURN_IF_ERROR(CheckTakesTasks(queue));
  RETURN_IF_ERROR(lifecycle_.CheckKeyIsFree(stored, task, queue));
  // A full queue still lets an operator change a task's options.
  const bool grows = task.spec.size() > stored.spec().size() + kOptionBytes;
  const QueueState* source = context_.state.FindQueue(stored.lane.queue);
  const bool enters_quota = source == nullptr || source->quotas != queue.quotas;
  quota::Request request;
  request.Add(queue.quotas, queue.name, task.spec.size(), grows ? nullptr : source);
  if (moves || grows) {
    RETURN_IF_ERROR(enters_quota ? request.Check(context_) : request.CheckBytes(context_));
    RETURN_IF_ERROR(usage::CheckRoom(context_, place.queue, 1, task.spec.size()));
  }
  Need need(place.queue);
  need.tasks = moves ? 1 : 0;
  if (queue.counts_bytes_of(stored.id)) {
    const uint64_t before = moves ? 0 : stored.spec().size();
    need.bytes = task.spec.size() - std::min<uint64_t>(task.spec.size(), before);
  }
  RETURN_IF_ERROR(Judge(&need, /*may_drop=*/false));
  candidates_.clear();
  candidates_.emplace_back().place = place;
  RETURN_IF_ERROR(CheckLanes());
  if (enters_quota) request.Charge(context_);
  return place;
}

absl::Status Admission::AdmitDeadLetter(const Place& place, uint64_t bytes) {
  if (!context_.options.Owns(place.queue->name)) return QueueOfOtherPartition(context_.options, place.queue->name);
  RETURN_IF_ERROR(CheckTakesTasks(*place.queue));
  RETURN_IF_ERROR(usage::CheckRoom(context_, place.queue, 1, bytes));
  Need need(place.queue);
  need.tasks = 1;
  need.bytes = bytes;
  RETURN_IF_ERROR(Judge(&need, /*may_drop=*/false));
  candidates_.clear();
  candidates_.emplace_back().place = place;
  return CheckLanes();
}

}  // namespace penstock::broker
