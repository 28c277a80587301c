#include "broker/core/erasure/relations.h"

#include <algorithm>
#include <utility>

#include "broker/core/history/addresses.h"
#include "broker/core/tasks/lifecycle.h"
#include "common/status.h"

namespace penstock::broker::erasure {
namespace {

constexpr size_t kTasksPerRelation = 1'024;
// The interval between checks of an unfinished owner grows with the relation's age.
constexpr Span kMinRecheck = 10 * kMinute;
constexpr Span kMaxRecheck = 24 * kHour;

void PutRelation(CoreContext& context, const std::string& key, records::RelationRecord record, Span check_after) {
  record.set_create_time(context.now.wall);
  context.Put(Family::kIndex, key, record);
  context.forgotten[BucketOf(context.now.wall + check_after)].push_back(key);
}

// NotFound: the relation is no longer needed.
absl::StatusOr<Time> NextCheck(CoreContext& context, Lifecycle& lifecycle, const std::string& key) {
  ASSIGN_OR_RETURN(const auto record, GetRecord<records::RelationRecord>(context.commit, Family::kIndex, key));
  const Time now = context.now.wall;
  const Time recheck = now + std::clamp<Span>(now - record.create_time(), kMinRecheck, kMaxRecheck);
  const TaskId owner(Decoder(std::string_view(key).substr(2)).Big64());
  if (!record.cache_key().empty()) {
    ASSIGN_OR_RETURN(const auto entry,
                     GetRecord<records::CacheRecord>(context.commit, Family::kIndex, record.cache_key()));
    if (entry.pending_task_id() == owner.value()) return recheck;
    if (entry.result().task_id() == owner.value() && entry.result().expire_time() > now)
      return entry.result().expire_time();
    return absl::NotFoundError("the cache entry has expired or was replaced");
  }
  for (TaskId task = owner; !task.empty();) {
    ASSIGN_OR_RETURN(const std::optional<Time> until, RetainedUntil(context, lifecycle, task, recheck));
    if (until) return *until;
    if (task == owner) {
      task = TaskId(record.parent_id());
      continue;
    }
    ASSIGN_OR_RETURN(const std::optional<Relation> relation, NextRelation(context, task, ""));
    task = TaskId(relation ? relation->record.parent_id() : 0);
  }
  return absl::NotFoundError("the owner and its ancestors are gone");
}

}  // namespace

std::vector<TaskId> Relation::Tasks() const {
  std::vector<TaskId> tasks;
  uint64_t id = 0;
  for (const int64_t delta : record.id_deltas()) {
    id += static_cast<uint64_t>(delta);
    tasks.emplace_back(id);
  }
  return tasks;
}

void Relate(CoreContext& context, TaskId owner, QueueId queue, TaskId parent, TaskId related) {
  CoreContext::NewRelations& added = context.relations[owner];
  added.queue = queue;
  added.parent = parent;
  added.tasks.push_back(related);
}

void FlushRelations(CoreContext& context) {
  for (const auto& [owner, added] : context.relations) {
    // Most owners are gone by the first check.
    const QueueState* queue = context.state.FindQueue(added.queue);
    const Span retention = queue == nullptr ? 0 : std::min(queue->settings.result_retention, kMaxRecheck);
    for (size_t first = 0; first < added.tasks.size(); first += kTasksPerRelation) {
      records::RelationRecord record;
      record.set_queue_id(added.queue.value());
      record.set_parent_id(added.parent.value());
      uint64_t previous = 0;
      for (size_t i = first; i < std::min(added.tasks.size(), first + kTasksPerRelation); ++i) {
        record.add_id_deltas(static_cast<int64_t>(added.tasks[i].value() - previous));
        previous = added.tasks[i].value();
      }
      PutRelation(context, context.keys.Relation(owner, added.tasks[first]), std::move(record), retention + kMinute);
    }
  }
  context.relations.clear();
}

void RelateCacheEntry(CoreContext& context, TaskId owner, QueueId queue, const std::string& store_key) {
  records::RelationRecord record;
  record.set_queue_id(queue.value());
  record.set_cache_key(store_key);
  PutRelation(context, context.keys.Relation(owner, TaskId()), std::move(record), kMinRecheck);
}

absl::Status CopyRelations(CoreContext& context, TaskId owner, TaskId copy, QueueId queue) {
  for (std::string after;;) {
    ASSIGN_OR_RETURN(const std::optional<Relation> relation, NextRelation(context, owner, after));
    if (!relation) return absl::OkStatus();
    for (const TaskId task : relation->Tasks()) Relate(context, copy, queue, TaskId(), task);
    after = relation->key;
  }
}

absl::StatusOr<std::optional<Relation>> NextRelation(const CoreContext& context, TaskId owner,
                                                     const std::string& after) {
  std::string key;
  std::string value;
  RETURN_IF_ERROR(context.commit.Scan(
      Family::kIndex, after.empty() ? context.keys.Relation(owner, TaskId()) : after + '\0',
      context.keys.Relation(owner, TaskId(UINT64_MAX)), [&](std::string_view found_key, std::string_view found_value) {
        key = found_key;
        value = found_value;
        return false;
      }));
  if (key.empty()) return std::nullopt;
  ASSIGN_OR_RETURN(auto record, OpenRecord<records::RelationRecord>(key, value));
  return Relation{std::move(key), std::move(record)};
}

absl::StatusOr<std::optional<Time>> RetainedUntil(CoreContext& context, Lifecycle& lifecycle, TaskId id, Time recheck) {
  const auto task = lifecycle.Load(id);
  if (task.ok()) return task->record && task->record->forget_time() != 0 ? task->record->forget_time() : recheck;
  if (!absl::IsNotFound(task.status())) return task.status();
  const absl::Status erasing = context.commit.Get(Family::kIndex, context.keys.Erasure(id)).status();
  if (erasing.ok()) return recheck;
  if (!absl::IsNotFound(erasing)) return erasing;
  ASSIGN_OR_RETURN(const std::vector<HistoryAddress> addresses, HistoryAddressesOf(context, id));
  Time last = 0;
  for (const HistoryAddress& address : addresses) last = std::max(last, EndOfBucket(address.bucket));
  return last > context.now.wall ? std::optional(last) : std::nullopt;
}

void ExpireRelation(CoreContext& context, Lifecycle& lifecycle, const std::string& key) {
  const absl::StatusOr<Time> next = NextCheck(context, lifecycle, key);
  if (absl::IsNotFound(next.status())) return context.commit.Delete(Family::kIndex, key);
  if (!next.ok()) context.Unreadable(next.status(), "a task's relations");
  const Time now = context.now.wall;
  context.forgotten[BucketOf(std::max(next.value_or(now + kMaxRecheck), now + 1))].push_back(key);
}

}  // namespace penstock::broker::erasure
