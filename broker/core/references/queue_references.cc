#include "broker/core/references/queue_references.h"

#include <algorithm>
#include <vector>

#include "broker/core/flows/journal_entries.h"
#include "broker/core/state/checkpoint.h"
#include "broker/model/queue_metadata.h"
#include "broker/storage/applied.h"
#include "fmt/format.h"
#include "penstock/v1/bulk_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::references {
namespace {

// Calls `handle` with the rest of the key and the record.
template <class Record, class Handler>
absl::Status ForEachRecord(const StoreReader& store, const Keys& keys, Family family, char kind,
                           const Handler& handle) {
  return ScanEach(store, family, keys.First(kind), keys.Past(kind), [&](std::string_view key, std::string_view value) {
    const absl::StatusOr<Record> record = OpenRecord<Record>(key, value);
    return record.ok() ? handle(key.substr(2), *record) : record.status();
  });
}

absl::Status VisitStep(const std::string& owner, const std::string& name, const v1::TaskSpec& spec, Visitor visit) {
  std::vector<const v1::TaskSpec*> tasks = {&spec};
  while (!tasks.empty()) {
    const v1::TaskSpec& task = *tasks.back();
    tasks.pop_back();
    for (const v1::WorkflowStep& nested : task.workflow().steps()) tasks.push_back(&nested.task());
    if (task.queue().empty()) continue;
    RETURN_IF_ERROR(visit({Kind::kStep, task.queue(), fmt::format("step {} of {} for queue", name, owner)}));
  }
  return absl::OkStatus();
}

absl::Status VisitGraph(const std::string& owner, std::string_view serialized_spec, Visitor visit) {
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(serialized_spec, &spec));
  for (const v1::WorkflowStep& step : spec.workflow().steps()) {
    RETURN_IF_ERROR(VisitStep(owner, step.name(), step.task(), visit));
  }
  return absl::OkStatus();
}

// Recovers the core's state first, because only that has the finished slots and the young keys.
class TaskScan {
 public:
  TaskScan(const StoreReader& store, const CoreOptions& options, Visitor visit)
      : store_(store), context_(options, store), visit_(visit) {}

  absl::Status Run(const std::stop_token& stop) {
    RETURN_IF_ERROR(Recover());
    const auto scan = [&](Family family) {
      return ScanEach(context_.commit, family, "", "", [&](std::string_view key, std::string_view value) {
        if (stop.stop_requested()) return absl::UnavailableError("the store is closing");
        return family == Family::kBlocks ? VisitBlock(key, value) : VisitTaskKey(key, value);
      });
    };
    RETURN_IF_ERROR(scan(Family::kTasks));
    const auto is_graph = [this](const auto& type) { return context_.state.IsGraph(type.first); };
    const auto& types = context_.state.types();
    return std::any_of(types.begin(), types.end(), is_graph) ? scan(Family::kBlocks) : absl::OkStatus();
  }

 private:
  absl::Status Recover() {
    const auto load = [this](char kind, const auto& restore) {
      return ScanEach(
          store_, Family::kMeta, context_.keys.First(kind), context_.keys.Past(kind),
          [&](std::string_view key, std::string_view value) { return restore(key, value, &context_.state); });
    };
    ASSIGN_OR_RETURN(const Applied applied, ReadApplied(store_, context_.options.partition));
    context_.sequence = applied.sequence;
    context_.now.wall = applied.time_micros;
    RETURN_IF_ERROR(load('t', RestoreType));
    RETURN_IF_ERROR(load('q', RestoreQueue));
    return Checkpointer(context_).Recover(store_, applied.sequence);
  }

  absl::Status VisitTaskKey(std::string_view key, std::string_view value) {
    const TaskId task(Decoder(key.substr(1)).Big64());
    if (key == context_.keys.CompactedBlock(BlockId(task.block()))) return VisitBlock(key, value);
    if (key == context_.keys.Spec(task)) return VisitUpdatedSpec(task, key, value);
    return key == context_.keys.Journal(task) ? VisitJournal(task, key, value) : absl::OkStatus();
  }

  absl::Status VisitBlock(std::string_view key, std::string_view value) {
    ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
    ASSIGN_OR_RETURN(const auto block, TaskBlock::Parse(std::string(body)));
    const BlockState* const state = context_.state.FindBlock(block->id());
    for (uint32_t slot = 0; slot < block->slot_count(); ++slot) {
      const TaskBlock::Entry& lane = block->lane_of(slot);
      if (!context_.state.IsGraph(lane.type) || context_.state.FindQueue(lane.queue) == nullptr) continue;
      if (state != nullptr && state->is_finished(slot)) continue;
      const TaskId task(context_.options.partition, block->id().value(), slot);
      RETURN_IF_ERROR(VisitGraph("workflow " + task.ToString(), block->spec(slot), visit_));
    }
    return absl::OkStatus();
  }

  absl::Status VisitUpdatedSpec(TaskId task, std::string_view key, std::string_view value) {
    const auto record = GetRecord<records::TaskRecord>(context_.commit, Family::kTasks, context_.keys.TaskRecord(task));
    if (!record.ok()) return absl::IsNotFound(record.status()) ? absl::OkStatus() : record.status();
    const auto state = static_cast<State>(record->state());
    if (state == State::kCompleted || state == State::kCancelled) return absl::OkStatus();
    if (context_.state.FindQueue(QueueId(record->queue_id())) == nullptr) return absl::OkStatus();
    ASSIGN_OR_RETURN(const auto updated, OpenRecord<records::SpecRecord>(key, value));
    v1::TaskSpec spec;
    RETURN_IF_ERROR(ParseRecord(updated.spec(), &spec));
    if (spec.has_workflow()) return VisitGraph("workflow " + task.ToString(), updated.spec(), visit_);
    const auto source = spec.headers().find(kDeadLetterSourceHeader);
    // In a task that has never run, the header came from its producer.
    if (!record->handed_out() || source == spec.headers().end() || source->second.empty()) return absl::OkStatus();
    return visit_({Kind::kDeadLetterSource, source->second, fmt::format("dead letter {} of queue", task.ToString())});
  }

  // Durable handlers store deferred children, and the follow-up tasks of their steps.
  absl::Status VisitJournal(TaskId task, std::string_view key, std::string_view value) {
    ASSIGN_OR_RETURN(auto journal, OpenRecord<records::JournalRecord>(key, value));
    if (journal.discarded() || context_.state.FindQueue(QueueId(journal.queue_id())) == nullptr)
      return absl::OkStatus();
    RETURN_IF_ERROR(flows::ReadEntries(context_, task, &journal));
    for (const records::StepRecord& step : journal.steps()) {
      if (!step.has_tasks()) continue;
      ASSIGN_OR_RETURN(const std::string bytes, ReadValue(task, step.tasks()));
      v1::Step stored;
      RETURN_IF_ERROR(flows::IsDeferred(step) ? ParseRecord(bytes, stored.add_follow_ups())
                                              : ParseRecord(bytes, &stored));
      for (const v1::TaskSpec& spec : stored.follow_ups()) {
        RETURN_IF_ERROR(VisitStep("workflow " + task.ToString(), step.name(), spec, visit_));
      }
    }
    return absl::OkStatus();
  }

  absl::StatusOr<std::string> ReadValue(TaskId task, const records::ValueRecord& value) const {
    if (value.owner() == 0) return value.data();
    const std::string key = context_.keys.JournalPart(task, value.owner(), flows::kValuePart, 0);
    ASSIGN_OR_RETURN(const std::string sealed, context_.commit.Get(Family::kTasks, key));
    ASSIGN_OR_RETURN(const std::string_view data, OpenValue(key, sealed));
    return std::string(data);
  }

  const StoreReader& store_;
  CoreContext context_;
  const Visitor visit_;
};

}  // namespace

absl::Status VisitQueues(const StoreReader& store, uint8_t partition, Visitor visit) {
  const auto visit_queue = [&](std::string_view, const records::QueueRecord& queue) -> absl::Status {
    RETURN_IF_ERROR(visit({Kind::kQueue, queue.name(), "queue"}));
    if (!queue.event_queue().empty()) {
      RETURN_IF_ERROR(visit({Kind::kEventQueue, queue.event_queue(), queue.name() + "'s event queue"}));
    }
    if (queue.dead_letter_queue().empty()) return absl::OkStatus();
    return visit({Kind::kDeadLetterQueue, queue.dead_letter_queue(), queue.name() + "'s dead-letter queue"});
  };
  return ForEachRecord<records::QueueRecord>(store, Keys(partition), Family::kMeta, 'q', visit_queue);
}

absl::Status VisitResources(const StoreReader& store, uint8_t partition, Visitor visit) {
  const auto visit_cursor = [&](std::string_view, const records::CursorRecord& cursor) {
    return visit({Kind::kCursor, cursor.queue(), fmt::format("source cursor {} of queue", cursor.name())});
  };
  const auto visit_source = [&](std::string_view, const records::SourceRecord& source) {
    return visit({Kind::kSource, source.queue(), fmt::format("source {} of queue", source.name())});
  };
  const auto visit_schedule = [&](std::string_view name, const records::ScheduleRecord& schedule) -> absl::Status {
    RETURN_IF_ERROR(visit({Kind::kSchedule, schedule.task().queue(), fmt::format("schedule {} of queue", name)}));
    return VisitGraph(fmt::format("schedule {}", name), schedule.task().spec(), visit);
  };
  const auto visit_throttle = [&](std::string_view name, const records::ThrottleRecord& throttle) -> absl::Status {
    if (throttle.queues().empty()) return visit({Kind::kThrottle, "", fmt::format("throttle {}", name)});
    for (const std::string& queue : throttle.queues()) {
      RETURN_IF_ERROR(visit({Kind::kThrottle, queue, fmt::format("throttle {} of queue", name)}));
    }
    return absl::OkStatus();
  };
  const auto visit_job = [&](std::string_view id, const records::BulkJobRecord& record) -> absl::Status {
    if (id.ends_with("/selection")) return absl::OkStatus();
    v1::BulkJob job;
    RETURN_IF_ERROR(ParseRecord(record.job(), &job));
    if (job.state() != v1::BULK_JOB_STATE_RUNNING || job.spec().target_queue().empty()) return absl::OkStatus();
    return visit({Kind::kBulkJob, job.spec().target_queue(), fmt::format("bulk job {} for queue", id)});
  };
  const Keys keys(partition);
  RETURN_IF_ERROR(ForEachRecord<records::CursorRecord>(store, keys, Family::kIndex, 'K', visit_cursor));
  RETURN_IF_ERROR(ForEachRecord<records::SourceRecord>(store, keys, Family::kIndex, 'H', visit_source));
  RETURN_IF_ERROR(ForEachRecord<records::ScheduleRecord>(store, keys, Family::kMeta, 'd', visit_schedule));
  RETURN_IF_ERROR(ForEachRecord<records::ThrottleRecord>(store, keys, Family::kMeta, 'l', visit_throttle));
  return ForEachRecord<records::BulkJobRecord>(store, keys, Family::kMeta, static_cast<char>(ApiRecord::kBulkJob),
                                               visit_job);
}

absl::Status VisitTasks(const StoreReader& store, uint8_t partition, const std::stop_token& stop, Visitor visit) {
  CoreOptions options;
  options.partition = partition;
  return TaskScan(store, options, visit).Run(stop);
}

}  // namespace penstock::broker::references
