#include "broker/core/erasure/task_remover.h"

#include <utility>

#include "broker/core/erasure/relations.h"
#include "broker/core/events/cloud_event.h"
#include "broker/core/state/id_salts.h"
#include "broker/storage/identifiers.h"
#include "common/status.h"

namespace penstock::broker::erasure {
namespace {

// In the units of CoreOptions::workflow_budget. The size of a separate result is unknown before it is read.
constexpr int64_t kTaskCost = 16;
constexpr int64_t kSeparateResultCost = 128;
constexpr size_t kBytesPerUnit = 512;
// In a larger cache, the entry of a task without a relation is not searched for.
constexpr size_t kMaxScannedCacheEntries = 10'000;

}  // namespace

absl::StatusOr<std::optional<FoundTask>> TaskRemover::Find(TaskId id) {
  if (id.partition() != context_.options.partition) return std::nullopt;
  spent_ += kTaskCost;
  FoundTask task;
  task.id = id;
  const auto stored = env_.lifecycle.Load(id);
  if (stored.ok()) {
    if (stored->record) {
      task.record = *stored->record;
      task.state = static_cast<State>(task.record.state());
    }
    if (!IsFinal(task.state) && env_.lifecycle.WasPurged(id)) return std::nullopt;
    if (context_.state.FindLease(id) != nullptr) task.state = State::kRunning;
    task.queue = context_.state.FindQueue(stored->lane.queue);
    task.type = stored->type;
    task.is_event = events::IsEventType(context_.state.TypeName(stored->type));
    if (task.state == State::kCompleted || task.state == State::kCancelled || stored->block == nullptr) {
      RETURN_IF_ERROR(ParseRecord(IdentifiersOf(task.record), &task.spec));
    } else {
      const absl::Status parsed = ParseRecord(stored->spec(), &task.spec);
      if (!parsed.ok()) context_.Unreadable(parsed, "task " + id.ToString());  // it can still be deleted
      task.is_deferred = stored->extras().parent.index == flows::kDeferredIndex;
    }
    const size_t bytes = task.spec.ByteSizeLong() + task.record.ByteSizeLong() + task.record.log_bytes();
    spent_ += static_cast<int64_t>(bytes / kBytesPerUnit) + task.record.log_records() + task.record.attempt_records();
    if (task.record.has_result()) spent_ += kSeparateResultCost;
    return task;
  }
  if (!absl::IsNotFound(stored.status())) return stored.status();
  ASSIGN_OR_RETURN(const FinishedTask* finished, history_.Find(id));
  if (finished != nullptr) task.queue = context_.state.FindQueue(finished->queue);
  if (task.queue == nullptr) return std::nullopt;
  task.state = State::kCompleted;
  task.type = finished->type;
  task.in_history = true;
  RETURN_IF_ERROR(ParseRecord(finished->record, &task.record));
  RETURN_IF_ERROR(ParseRecord(IdentifiersOf(*finished), &task.spec));
  return task;
}

absl::Status TaskRemover::Remove(const FoundTask& task, EraseReply* report) {
  RETURN_IF_ERROR(RemoveFromCache(task, report));
  if (task.in_history) {
    history_.Remove(task.id);
    context_.schedule_runs.Deleted(task.id);
  } else if (task.state == State::kCompleted) {
    env_.lifecycle.Forget(task.id, task.record, Lifecycle::Forgetting::kPurged);
  } else {
    RETURN_IF_ERROR(env_.lifecycle.Delete(task.id));
  }
  context_.effects.needs_sync = true;
  // A window outlasts its task, also in the queue from which the task was dead-lettered.
  const auto former = task.spec.headers().find(kFormerUniqueKeyHeader);
  const bool lost_key = !task.spec.has_unique_key() && former != task.spec.headers().end();
  const std::string& key = lost_key ? former->second : task.spec.unique_key().key();
  if (key.empty()) return absl::OkStatus();
  const auto release = [&](QueueId queue) {
    env_.lifecycle.EraseUniqueKey(queue, task.id, key);
    env_.lifecycle.EraseUniqueKey(queue, task.id,
                                  ScopedKey(key, context_.state.TypeName(task.type), task.spec.group()));
    env_.lifecycle.EraseUniqueKey(queue, task.id, task.record.dead_letter().unique_key());
  };
  release(task.queue->id);
  for (const uint32_t source : task.record.key_queue_ids()) release(QueueId(source));
  return absl::OkStatus();
}

absl::Status TaskRemover::RemoveErrorOf(TaskId child, FoundTask* parent) {
  v1::GetWorkflowResponse summary;
  RETURN_IF_ERROR(ParseRecord(parent->record.workflow_summary(), &summary));
  bool changed = false;
  for (v1::Step& step : *summary.mutable_steps()) {
    if (step.last_failure().task_id() == child.ToString()) {
      step.clear_last_failure();
      changed = true;
    }
    if (!step.has_error() || step.task_id() != child.ToString()) continue;
    step.mutable_error()->set_message("the task was deleted");
    changed = true;
  }
  if (!changed) return absl::OkStatus();
  parent->record.set_workflow_summary(summary.SerializeAsString());
  if (parent->in_history) {
    history_.ReplaceRecord(parent->id, parent->record.SerializeAsString());
  } else {
    context_.Put(Family::kTasks, context_.keys.TaskRecord(parent->id), parent->record);
  }
  return absl::OkStatus();
}

// Salts and relations both began with format 6.
bool TaskRemover::PredatesRelations(TaskId task) const {
  return context_.options.id_salt != 0 && IdSaltOf(context_, task) == 0;
}

absl::StatusOr<std::vector<TaskId>> TaskRemover::FindOldChildren(const FoundTask& task, EraseReply* report) {
  std::vector<TaskId> children;
  if (!PredatesRelations(task.id)) return children;
  v1::GetWorkflowResponse summary;
  RETURN_IF_ERROR(ParseRecord(task.record.workflow_summary(), &summary));
  for (const v1::Step& step : summary.steps()) {
    if (step.children() > 0) report->notices.insert(Notice::kUnknownChildren);
    children.push_back(TaskId::Parse(step.task_id()).value_or(TaskId()));
  }
  if (task.record.has_journal()) {
    ASSIGN_OR_RETURN(const flows::Flow* flow, env_.journals.Load(task.id));
    for (const records::StepRecord& step : flow->journal.steps()) {
      if (flows::HasOneChild(step)) children.emplace_back(step.task_id());
      for (uint32_t first = 0; first < step.children(); first += flows::kPageChildren) {
        ASSIGN_OR_RETURN(const flows::ChildPage page, env_.journals.ReadPage(*flow, step, first));
        children.insert(children.end(), page.ids.begin(), page.ids.end());
      }
    }
  }
  std::erase_if(children, [this](TaskId child) { return child.empty() || !PredatesRelations(child); });
  return children;
}

absl::Status TaskRemover::ScanOldCacheEntries(QueueState* queue, EraseReply* report) {
  std::map<TaskId, std::string> keys;
  size_t scanned = 0;
  const auto visit = [&](std::string_view key, std::string_view value) {
    // A corrupt entry is never served.
    if (const auto entry = OpenRecord<records::CacheRecord>(key, value); entry.ok()) {
      keys[TaskId(entry->pending_task_id())] = key;
      keys[TaskId(entry->result().task_id())] = key;
    }
    return ++scanned < kMaxScannedCacheEntries;
  };
  RETURN_IF_ERROR(context_.commit.Scan(Family::kIndex, context_.keys.Cache(queue->id, ""),
                                       context_.keys.Cache(QueueId(queue->id.value() + 1), ""), visit));
  old_cache_keys_[queue->id] = std::move(keys);
  if (scanned < kMaxScannedCacheEntries) return absl::OkStatus();
  ++queue->cache_generation;
  PutQueueRecord(context_, *queue);
  report->notices.insert(Notice::kCacheInvalidated);
  return absl::OkStatus();
}

absl::StatusOr<std::string> TaskRemover::FindCacheKey(const FoundTask& task, EraseReply* report) {
  if (PredatesRelations(task.id)) {
    if (task.spec.has_cache()) return context_.keys.Cache(task.queue->id, task.spec.cache().effective_key());
    if (task.state != State::kCompleted) return std::string();
    if (!old_cache_keys_.contains(task.queue->id)) RETURN_IF_ERROR(ScanOldCacheEntries(task.queue, report));
    return old_cache_keys_[task.queue->id][task.id];
  }
  const auto relation =
      GetRecord<records::RelationRecord>(context_.commit, Family::kIndex, context_.keys.Relation(task.id, TaskId()));
  if (absl::IsNotFound(relation.status())) return std::string();
  RETURN_IF_ERROR(relation.status());
  return relation->cache_key();
}

absl::Status TaskRemover::RemoveFromCache(const FoundTask& task, EraseReply* report) {
  ASSIGN_OR_RETURN(const std::string key, FindCacheKey(task, report));
  if (key.empty()) return absl::OkStatus();
  auto entry = GetRecord<records::CacheRecord>(context_.commit, Family::kIndex, key);
  if (absl::IsNotFound(entry.status())) return absl::OkStatus();
  if (absl::IsDataLoss(entry.status())) entry = records::CacheRecord();
  RETURN_IF_ERROR(entry.status());
  if (entry->result().task_id() == task.id.value()) entry->clear_result();
  if (entry->pending_task_id() == task.id.value()) entry->clear_pending_task_id();
  if (entry->has_result() || entry->pending_task_id() != 0) {
    context_.Put(Family::kIndex, key, *entry);
  } else {
    context_.commit.Delete(Family::kIndex, key);
  }
  return absl::OkStatus();
}

void TaskRemover::EndStep() {
  history_.Flush();
  old_cache_keys_.clear();
  spent_ = 0;
}

}  // namespace penstock::broker::erasure
