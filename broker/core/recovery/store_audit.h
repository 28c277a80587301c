#ifndef PENSTOCK_BROKER_CORE_RECOVERY_STORE_AUDIT_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_STORE_AUDIT_H_

// The implementation of AuditStore, which the files audit*.cc share.

#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "broker/core/recovery/audit_reader.h"
#include "broker/core/recovery/journal_audit.h"
#include "broker/core/recovery/key_index_audit.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/timers.h"
#include "broker/core/usage/recount.h"
#include "broker/storage/block_summary.h"
#include "broker/storage/task_block.h"
#include "broker/storage/task_records.h"
#include "fmt/format.h"

namespace penstock::broker::recovery {

// Where a task was found.
struct Place {
  enum Kind : uint8_t { kLease, kLane, kTimers, kPurgedLane, kPurgedTimers, kDeadSet, kFinished };
  Kind kind = kLease;
  uint32_t lane = 0;

  std::string ToString() const {
    static constexpr std::string_view kTexts[] = {"a lease",
                                                  "lane {}",
                                                  "timers of lane {}",
                                                  "purged lane {}",
                                                  "timers of purged lane {}",
                                                  "the dead set",
                                                  "the finished records"};
    return fmt::format(fmt::runtime(kTexts[kind]), lane);
  }
};

class Audit : public AuditReader {
 public:
  Audit(const StoreReader& store, CoreContext& context, AuditReport& report)
      : AuditReader(context, report), store_(store), context_(context), report_(report) {}

  void Run();

 private:
  // In audit.cc.
  bool Load();
  bool IsEmpty();
  void AddBlock(BlockId id, std::string_view key, std::string_view value, bool compacted);
  void ReadTasks();
  void ReadTask(std::string_view key, std::string_view value);
  const records::TaskRecord* RecordOf(TaskId task) const;
  const ChangedTask* ChangeOf(TaskId task) const;
  const SlotExtras& ExtrasOf(TaskId task, const TaskBlock& block) const;

  // In audit_places.cc.
  void CountBytes(QueueId id, TaskId task, const TaskBlock& block);
  void Put(TaskId task, Place::Kind kind, LaneId lane = LaneId());
  void CountLeases();
  uint64_t CountRun(const FreshRun& run, LaneId id, const Lane* lane);
  void CheckHold(const Lane& lane, const KeyHold& hold);
  void VisitSegments(LaneId lane, uint64_t segment, uint64_t end, bool fifo,
                     absl::FunctionRef<void(const FreshRun&)> visit);
  void CountLanes();
  void CountPurged();
  bool CountTimed(TaskId task, const Lane& lane, const TimerRun& run);
  void CountTimers();
  void CountRecords();
  void CountHistory();
  void CountFinished(const FinishedTask& finished, const HistoryAddress& address);
  void CountSlots();

  // In audit_checks.cc.
  void CheckFormerHolder(TaskId task, std::string_view key);
  void CheckHolder(TaskId task, std::string_view key);
  void CheckKeyIndex();
  void CheckIndexes();
  void ReadSummaries();
  void CheckSummary(TaskId task, QueueId queue);
  void CheckSummariesAndOutlines();
  void CheckExpiry();
  void CheckWorkflows();
  void CheckFiles();
  void CompareStoredBytes();
  void ComparePinned();
  void CompareQueues();

  const StoreReader& store_;
  CoreContext& context_;
  usage::Recount stored_bytes_{context_};
  std::set<SessionNumber> sessions_;
  std::set<SessionNumber> pollers_;
  std::map<BlockId, std::shared_ptr<const TaskBlock>> blocks_;
  std::map<uint64_t, BlockSummary> summaries_;  // by their last block
  std::map<TaskId, records::TaskRecord> records_;
  std::map<TaskId, std::unique_ptr<ChangedTask>> changed_;
  std::set<TaskId> large_specs_;
  std::map<QueueId, uint64_t> bytes_;  // of TaskSpecs that wait
  std::map<TaskId, int> belongings_;   // attempts, log lines, results, checkpoints
  std::set<TaskId> checkpoints_;
  std::map<TaskId, Place> places_;
  std::set<std::string> finished_;  // what indexes say of finished tasks, and no record
  std::map<QueueId, QueueCounters> counters_;
  KeyIndexAudit key_index_;
  flows::WorkflowCensus workflows_;
  AuditReport& report_;
};

}  // namespace penstock::broker::recovery

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_STORE_AUDIT_H_
