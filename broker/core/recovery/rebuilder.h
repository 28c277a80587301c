#ifndef PENSTOCK_BROKER_CORE_RECOVERY_REBUILDER_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_REBUILDER_H_

// The implementation of RebuildStore, which the files rebuild*.cc share.

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "broker/core/files/recovery.h"
#include "broker/core/recovery/deduplication_repair.h"
#include "broker/core/recovery/journal_repair.h"
#include "broker/core/recovery/rebuild.h"
#include "broker/core/recovery/record_copier.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"
#include "broker/storage/history.h"
#include "broker/storage/task_block.h"

namespace penstock::broker::recovery {

// What history says of a block's tasks.
struct BlockHistory {
  std::set<uint32_t> finished;
  AddressList addresses;
};

// A task with all that is stored of it.
struct Facts : Lifecycle::StoredTask {
  std::vector<std::pair<std::string, std::string>> belongings;  // attempts, log lines, results, checkpoints
  uint32_t attempts = 0;
  uint32_t log_records = 0;
  bool checkpoint = false;
  bool has_output = false;
  flows::JournalRepair::Journal journal;

  State state() const { return record ? static_cast<State>(record->state()) : State::kAvailable; }
  // Says where it belongs, and drops a change that its record does not speak of.
  void PlaceBy(std::shared_ptr<const TaskBlock> its_block) {
    block = std::move(its_block);
    const TaskBlock::Entry& entry = block->lane_of(id.slot());
    lane = entry.lane_key();
    group = entry.group;
    type = entry.type;
    if (!record || record->revision() == 0) changed = nullptr;
    if (!record) return;
    type = TypeId(record->type_id());
    const QueueId queue(record->queue_id());
    lane = record->fifo() ? LaneKey::Fifo(queue, record->lane_name())
                          : LaneKey{queue, type, static_cast<uint8_t>(record->priority()), false, record->lane_name()};
    if (changed != nullptr) group = changed->record.group();
  }
};

class Rebuilder {
 public:
  Rebuilder(const CoreOptions& options, const StoreReader& from, Time wall, Store* to, RebuildListener* listener);
  absl::StatusOr<RebuildReport> Run();

 private:
  // Finished tasks outlive their block. New IDs, and the backfill of stored bytes, must take them into account.
  void NoteUsed(BlockId block) { new_.state.next().block = std::max(new_.state.next().block, block.value() + 1); }

  using Block = std::shared_ptr<const TaskBlock>;
  // What becomes of a slot: its task is over, stands on its own, or waits with its neighbours as its block says.
  enum class Fate : uint8_t { kOver, kAlone, kInRun };

  // In rebuild.cc.
  void Saved(TaskId task, QueueId queue, State state, std::string_view note);
  void Lost(TaskId task, std::string_view why, bool whole_block = false);
  void See(uint64_t token, Time time);
  absl::Status KeepQueuesOfHistory();
  QueueState* RecoverQueue(QueueId id, const std::string& name);
  absl::Status SaveProducers();
  absl::Status SaveLists();
  absl::Status SaveState();

  // In rebuild_reading.cc.
  absl::Status LoadNames();
  void RecoverKnown();
  absl::Status LoadHistory();
  bool CopyDetached(const FinishedTask& task, uint32_t bucket);
  absl::Status LoadDone();
  absl::Status FindBlocks();
  absl::Status ForEachBlock(absl::FunctionRef<absl::Status(const Block& block, bool compacted)> visit);
  absl::Status EachTask(const std::string& begin, const std::string& end, absl::FunctionRef<void(Facts facts)> visit);
  bool IsFinished(TaskId task);
  bool WasPurged(TaskId task, LaneId lane);
  std::string TaskPrefix(BlockId block) const;

  // In rebuild_tasks.cc.
  void NeedNames(const Facts& task);
  absl::Status ChooseLanes(const TaskBlock& block);
  Lane* LaneOf(const LaneKey& key, uint64_t group);
  void HoldKey(Lane* lane, TaskId task, Time due);
  bool HadSeveralHolders(const LaneKey& key);
  void SaveRecord(const Facts& facts);
  void SaveFinal(const Facts& facts);
  static records::TaskRecord MakeRecord(const TaskBlock& block, uint32_t slot, State state);
  Fate SaveDead(const Facts& facts, std::string_view note);
  bool HasUsedItsOnlyStart(const Lease& lease, const Facts& facts);
  Fate SaveInterrupted(const Lease& lease, const Facts& facts);
  Fate RebuildSlot(const Block& its_block, Facts facts, Time* expiry);
  absl::Status RebuildBlock(const Block& its_block, bool compacted);
  void RestoreRuns(const TaskBlock& block, const BlockState* state);
  absl::Status SaveWithoutBlock();

  // In rebuild_losses.cc.
  bool IsKnown(TaskId task);
  absl::Status FindLostOf(const Lane& lane);
  absl::Status FindLost();

  const StoreReader& from_;
  const Time wall_;
  Store& to_;
  RebuildListener& listener_;
  CoreContext known_;  // the old state, as far as it is known
  CoreContext new_;
  const Keys& keys_ = new_.keys;
  RecordCopier copier_{known_, new_, to_};
  DeduplicationRepair deduplication_{copier_};
  files::FileRepair files_{copier_};
  Timers timers_{new_};
  flows::JournalRepair journals_{known_, new_};
  RebuildReport report_;

  std::map<BlockId, bool> blocks_;         // that are stored; true: compacted
  std::map<QueueId, uint64_t> completed_;  // tasks in the history
  std::map<BlockId, BlockHistory> history_;
  std::map<TaskId, std::pair<State, Time>> done_;
  std::map<LaneKey, LaneId> lane_numbers_;
  std::set<TaskId> lost_;
  std::vector<TaskId> streams_;  // saved tasks that have one
  uint64_t epoch_seen_ = 0;
  Time time_seen_ = 0;
};

}  // namespace penstock::broker::recovery

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_REBUILDER_H_
