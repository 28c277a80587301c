#include "tests/simulation/mixed/census.h"

#include <utility>

#include "broker/core/erasure/backlog.h"
#include "broker/core/flows/journal_entries.h"
#include "broker/core/output/read.h"
#include "broker/core/output/records.h"
#include "broker/core/state/checkpoint.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/storage/applied.h"
#include "broker/storage/history_reader.h"
#include "broker/storage/identifiers.h"

namespace penstock::broker::mixed {
namespace {

class CensusReader {
 public:
  CensusReader(const CoreOptions& options, const StoreReader& store) : store_(store), core_(options, store) {}

  absl::StatusOr<Census> Read() {
    ASSIGN_OR_RETURN(const Applied applied, ReadApplied(store_, core_.options.partition));
    RETURN_IF_ERROR(
        Scan(Family::kMeta, 't', [&](auto key, auto value) { return RestoreType(key, value, &core_.state); }));
    RETURN_IF_ERROR(
        Scan(Family::kMeta, 'q', [&](auto key, auto value) { return RestoreQueue(key, value, &core_.state); }));
    RETURN_IF_ERROR(Checkpointer(core_).Recover(store_, applied.sequence));
    for (const auto& [name, queue] : core_.state.queues()) census_.queues[std::string(name)] = queue->counters;
    RETURN_IF_ERROR(Scan(Family::kBlocks, 0, [&](auto key, auto value) { return AddBlock(key, value); }));
    RETURN_IF_ERROR(Scan(Family::kTasks, 0, [&](auto key, auto value) {
      if (key[9] == 'B') return AddBlock(key, value);
      return key[9] == 'R' ? AddTask(TaskId(Decoder(key.substr(1)).Big64())) : absl::OkStatus();
    }));
    RETURN_IF_ERROR(Scan(Family::kHistory, 0, [&](auto key, auto value) { return AddHistory(key, value); }));
    RETURN_IF_ERROR(Scan(Family::kIndex, 'C', [&](auto key, auto value) { return AddCacheEntry(key, value); }));
    for (auto& [id, task] : census_.tasks) RETURN_IF_ERROR(AddParts(id, &task));
    ASSIGN_OR_RETURN(const erasure::Backlog backlog, erasure::ReadBacklog(store_, core_.keys));
    census_.has_erasures = backlog.tasks > 0;
    return std::move(census_);
  }

 private:
  // `kind` 0: the whole family.
  absl::Status Scan(Family family, char kind,
                    absl::FunctionRef<absl::Status(std::string_view, std::string_view)> visit) {
    if (kind == 0) return ScanEach(core_.commit, family, "", "", visit);
    return ScanEach(core_.commit, family, core_.keys.First(kind), core_.keys.Past(kind), visit);
  }

  absl::Status AddBlock(std::string_view key, std::string_view value) {
    ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
    ASSIGN_OR_RETURN(const auto block, TaskBlock::Parse(std::string(body)));
    for (uint32_t slot = 0; slot < block->slot_count(); ++slot) {
      RETURN_IF_ERROR(AddTask(TaskId(core_.options.partition, block->id().value(), slot)));
    }
    return absl::OkStatus();
  }

  absl::Status AddTask(TaskId id) {
    if (census_.tasks.contains(id)) return absl::OkStatus();
    const auto stored = lifecycle_.Load(id);
    if (absl::IsNotFound(stored.status()) || lifecycle_.WasPurged(id)) return absl::OkStatus();
    RETURN_IF_ERROR(stored.status());
    CensusTask& task = census_.tasks[id];
    task.queue = core_.state.FindQueue(stored->lane.queue)->name;
    if (stored->record) {
      task.record = std::move(*stored->record);
      task.state = static_cast<State>(task.record.state());
    }
    if (core_.state.FindLease(id) != nullptr) task.state = State::kRunning;
    const bool has_spec = task.state != State::kCompleted && task.state != State::kCancelled;
    RETURN_IF_ERROR(
        ParseRecord(has_spec ? std::string(stored->spec()) : IdentifiersOf(task.record), &task.identifiers));
    return has_spec ? ParseRecord(stored->spec(), &task.spec) : absl::OkStatus();
  }

  absl::Status AddHistory(std::string_view key, std::string_view value) {
    if (!Keys::AddressOfHistory(key)) return absl::OkStatus();
    ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
    absl::Status status;
    RETURN_IF_ERROR(VisitHistory(body, [&](const FinishedTask& finished) {
      if (census_.tasks.contains(finished.task)) {
        status = absl::DataLossError("task " + finished.task.ToString() + " exists twice");
      }
      CensusTask& task = census_.tasks[finished.task];
      task.state = State::kCompleted;
      const auto result = ReadResult(store_, core_.keys, finished, Keys::BucketOfHistory(key));
      task.result = result.value_or("");
      status.Update(result.status());
      if (const QueueState* queue = core_.state.FindQueue(finished.queue)) task.queue = queue->name;
      status.Update(ParseRecord(IdentifiersOf(finished), &task.identifiers));
      status.Update(ParseRecord(finished.record, &task.record));
      if (finished.detached_payload_bytes != 0) {
        status.Update(AttachPayload(core_.keys.DetachedPayload(Keys::BucketOfHistory(key), finished.task), &task));
      }
      return status.ok();
    }));
    return status;
  }

  // A completed task's record has only the start of a large payload.
  absl::Status AttachPayload(const std::string& key, CensusTask* task) {
    ASSIGN_OR_RETURN(const std::string rest, ReadDetached(store_, key));
    v1::TaskSpec spec;
    RETURN_IF_ERROR(ParseRecord(task->record.input(), &spec));
    *spec.mutable_payload() += rest;
    task->record.set_input(spec.SerializeAsString());
    return absl::OkStatus();
  }

  absl::Status AddCacheEntry(std::string_view key, std::string_view value) {
    ASSIGN_OR_RETURN(auto entry, OpenRecord<records::CacheRecord>(key, value));
    const QueueState* queue = core_.state.FindQueue(QueueId(Decoder(key.substr(2)).Big32()));
    if (queue != nullptr && queue->cache_generation == entry.generation()) census_.cache.push_back(std::move(entry));
    return absl::OkStatus();
  }

  absl::Status AddParts(TaskId id, CensusTask* task) {
    if (!task->record.input().empty()) RETURN_IF_ERROR(ParseRecord(task->record.input(), &task->spec));
    if (task->record.has_journal()) {
      ASSIGN_OR_RETURN(task->journal,
                       GetRecord<records::JournalRecord>(core_.commit, Family::kTasks, core_.keys.Journal(id)));
      RETURN_IF_ERROR(flows::ReadEntries(core_, id, &task->journal));
    }
    if (task->record.has_output()) {
      ASSIGN_OR_RETURN(const output::Head head, output::ReadHead(store_, core_.keys, id));
      ASSIGN_OR_RETURN(task->output, output::ReadEntries(store_, core_.keys, TaskId(head.stream_id()), 0,
                                                         head.tail().position(), SIZE_MAX));
    }
    if (task->record.has_result()) {
      ASSIGN_OR_RETURN(const auto stored,
                       GetRecord<records::ResultRecord>(core_.commit, Family::kTasks, core_.keys.Result(id)));
      task->result = stored.result();
    }
    return VisitAttempts(store_, core_.keys, id, task->record, [&](const records::AttemptRecord& attempt) {
      task->attempts.push_back(attempt);
      return true;
    });
  }

  const StoreReader& store_;
  CoreContext core_;
  Watchers watchers_{core_};
  Timers timers_{core_};
  Lifecycle lifecycle_{core_, timers_, watchers_};
  Census census_;
};

}  // namespace

absl::StatusOr<Census> TakeCensus(const CoreOptions& options, const StoreReader& store) {
  return CensusReader(options, store).Read();
}

}  // namespace penstock::broker::mixed
