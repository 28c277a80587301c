#ifndef PENSTOCK_BROKER_CORE_STATE_CORE_STATE_H_
#define PENSTOCK_BROKER_CORE_STATE_CORE_STATE_H_

// What the core holds in memory, all of which can be rebuilt from the store: queues, lanes, blocks that have been
// touched, leases. Memory grows with what runs and with lanes that have waiting tasks, not with the backlog.
//
// Every change goes through a method here, which also notes it for the batch's delta (state_codec.h). Replaying
// deltas over a checkpoint gives the same state. Owned by the core, used on the engine's thread only.

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/hash/hash.h"
#include "broker/core/cache/young_keys.h"
#include "broker/core/costs/run_costs.h"
#include "broker/core/effects.h"
#include "broker/core/pull/lease_table.h"
#include "broker/core/quota/account.h"
#include "broker/core/state/id_map.h"
#include "broker/core/state/lane.h"
#include "broker/core/state/run_sketch.h"
#include "broker/core/usage/totals.h"
#include "broker/model/isolation.h"
#include "broker/model/meter.h"
#include "broker/model/precedence.h"
#include "broker/model/queue_conditions.h"
#include "broker/model/queue_times.h"
#include "broker/model/task_stats.h"
#include "broker/model/task_terms.h"
#include "broker/model/types.h"
#include "broker/storage/history.h"
#include "penstock/internal/v1/records.pb.h"

namespace penstock::broker {

struct QueueState {
  QueueId id;
  std::string name;
  QueueSettings settings;
  // What operators paused, until when; kNever: until it is resumed. See pauses.h.
  std::map<QueuePart, Time> pauses;
  bool paused() const { return pauses.contains(QueuePart()); }
  bool draining = false;
  bool kept_input = false;  // there may be completed and cancelled tasks with their input
  Time create_time = 0;
  QueueCounters counters;
  absl::btree_set<LaneId> lanes;
  QueueTimes times;
  broker::stats::QueueCursor stats;
  std::string newer_record;  // see IfNewer (storage/records.h)
  bool dirty = false;        // counters changed in this batch

  // Bytes of TaskSpec that wait: kept while max_waiting_bytes is set, of tasks in blocks from `bytes_from` on.
  uint64_t waiting_bytes = 0;
  uint64_t bytes_from = 0;
  bool bytes_noted = false;  // they are, or were, in deltas
  uint64_t entering = 0;     // with a limit: tasks in the block that is being built
  bool limited() const { return settings.max_waiting != 0 || settings.max_waiting_bytes != 0; }
  uint64_t waiting() const { return counters.scheduled + counters.available + counters.retryable + entering; }
  bool counts_bytes_of(TaskId task) const { return settings.max_waiting_bytes != 0 && task.block() >= bytes_from; }

  // The first run of the lane that has waited longest, when that was last seen to have a task that waits.
  FreshRun front_seen;

  // The names of recent cooldowns that its handlers started; see dispatch/cooldowns.h.
  std::vector<QueuePart> cooldowns;

  // Its groups share it: each has an account (ready_index.h).
  bool shared = false;
  // What groups get, in thousandths: from settings.group_weights, by NameHash.
  absl::flat_hash_map<uint64_t, uint32_t> weights;
  uint32_t WeightOf(uint64_t group) const {
    auto found = weights.find(group);
    return found == weights.end() ? 1'000 : found->second;
  }

  std::shared_ptr<const QueueMetadata> metadata = QueueMetadata::Empty();
  conditions::Recent recent;
  bool has_stored_warnings = false;  // its record is of format 6, and may name tasks that get erased
  uint64_t cache_generation = 0;     // see result_cache/README.md
  usage::QueueTotals totals;
  std::vector<quota::Account*> quotas;
  std::map<std::string, uint64_t> pinned = {};  // by release; see releases/counts.h
};

// A block of which something has been taken, and which still holds living tasks. In this order of its members, a
// delivery needs only one line of the processor's cache.
struct BlockState {
  BlockId id;
  uint32_t total = 0;
  uint32_t alive = 0;  // slots whose task is not finished
  // What was seen of the block since the core began, so that the janitor need not read it to leave it alone.
  Time used_time = 0;               // when it was made, or a task of it last left its lane in turn
  uint32_t droppable = UINT32_MAX;  // slots that still have their spec; 0 if the block is too small to be compacted
  bool compacted = false;
  bool may_have_outline = true;  // saves a deletion; see block_outline.h
  // Bitmaps over slots.
  std::vector<uint64_t> gone;  // left their lane out of turn; empty until one has
  std::vector<uint64_t> finished;
  AddressList finishes;

  static bool Test(const std::vector<uint64_t>& bits, uint32_t slot) {
    return slot / 64 < bits.size() && (bits[slot / 64] >> slot % 64 & 1) != 0;
  }
  bool is_finished(uint32_t slot) const { return Test(finished, slot); }
  bool is_gone(uint32_t slot) const { return Test(gone, slot); }
};

// What can happen to a lane's runs; noted in order, so that a replay does exactly the same.
enum class RunOperation : uint8_t {
  kAppend = 1,       // varint(block) signed(since) varint(entry and count), in a FIFO lane varint(kind)
  kSpill = 2,        // back became a segment
  kPop = 3,          // the front run is done with
  kLoadSegment = 4,  // the first segment was read
};

inline constexpr uint32_t kNoLease = UINT32_MAX;

// What a delivery was charged to its queue and priority (dispatch/ready_index_sharing.cc).
struct ShareCharge {
  Span offset = 0;              // as in TimeAccount::Settle
  uint32_t share = 0;           // Share::id; 0: nothing was charged
  uint16_t waiting_levels = 0;  // a bit for each lower priority that earns credit from the run
  bool lower_turn = false;      // it went before a more urgent task
};

// A running task. Leases of a session form a list in the order of delivery.
struct Lease {
  TaskId task;
  FencingToken token;
  SessionNumber session;
  QueueId queue;
  TypeId type;
  uint8_t priority = 0;
  bool fifo = false;     // its lane is that of its key
  bool metered = false;  // it is counted by throttles (meters.h)
  uint16_t attempt = 1;
  uint16_t cost = 1;         // for throttles
  bool exceptional = false;  // has a TaskRecord
  bool started = false;
  bool cancel_requested = false;
  bool stuck = false;
  uint32_t run_timeout_seconds = 0;  // from start_time, rounded up; 0 after a recovery
  Time create_time = 0;
  Time start_time = 0;      // when delivered, until it is started
  Time available_time = 0;  // since when it had waited; 0 after a recovery
  // From the task's slot; read again after a recovery.
  bool details_known = false;
  bool has_unique_key = false;
  bool expects_retry = false;  // its delivery was not a last attempt; false after a recovery
  bool has_files = false;      // as in TaskTerms
  Span result_retention = -1;  // -1: the queue's
  std::optional<bool> keep_input;
  bool pulled = false;     // it has pull::LeaseTerms
  bool cached = false;     // as in TaskTerms
  uint32_t slot_size = 0;  // of the TaskSpec in its block; 0: unknown
  uint32_t previous = kNoLease;
  uint32_t next = kNoLease;
  uint64_t lane_name = 0;  // as in its lane's key
  uint64_t group = 0;      // as Lane::group; 0 after a recovery
  Span charged = 0;        // of its group's account (ready_index.h), to be settled at its end; 0: nothing
  ShareCharge share_charge;
  flows::ParentLink parent;
  // See CoreState::KeepIdentifiers. A borrowed lease has the entire spec here.
  std::string_view identifiers;

  void SetTerms(const TaskTerms& terms) {
    parent = terms.parent;
    details_known = true;
    result_retention = terms.result_retention.value_or(-1);
    keep_input = terms.keep_input;
    cost = terms.cost;
    cached = terms.cached;
    has_files = terms.has_files;
  }
  bool is_settled_at_end() const { return charged > 0 || share_charge.share != 0 || metered; }
  LaneKey lane() const {
    return fifo ? LaneKey::Fifo(queue, lane_name) : LaneKey{queue, type, priority, false, lane_name};
  }
};

struct LeaseList {
  uint32_t first = kNoLease;
  uint32_t last = kNoLease;
  uint32_t count = 0;
  uint32_t started = 0;
  // At most 1, except while a delta is replayed.
  uint16_t suspects = 0;
  uint16_t alone = 0;  // suspects with Isolation::kAlone
};

// Numbers that are given out once.
struct NextNumbers {
  uint64_t block = 1;
  uint32_t lane = 1;
  uint32_t queue = 1;
  uint32_t type = 1;
  uint64_t session = 1;
};

enum class Counter : uint8_t {
  kScheduled,
  kAvailable,
  kRunning,
  kRetryable,
  kDead,
  kEnqueuedTotal,
  kCompletedTotal,
  kFailedTotal,
  kCancelledTotal,
  kDeadTotal,
  kBlocked,
  kStopped,
};
// Without kBlocked and kStopped, which have their own sections in a delta.
inline constexpr int kCounterCount = 10;
// In the same order.
inline constexpr uint64_t QueueCounters::*kCounters[kCounterCount + 2] = {
    &QueueCounters::scheduled,       &QueueCounters::available,    &QueueCounters::running,
    &QueueCounters::retryable,       &QueueCounters::dead,         &QueueCounters::enqueued_total,
    &QueueCounters::completed_total, &QueueCounters::failed_total, &QueueCounters::cancelled_total,
    &QueueCounters::dead_total,      &QueueCounters::blocked,      &QueueCounters::stopped};
inline uint64_t& CounterOf(QueueCounters& counters, Counter counter) {
  return counters.*kCounters[static_cast<size_t>(counter)];
}

// How a task left the lease table or its slot.
struct Ending {
  bool lease_removed = false;
  bool slot_finished = false;
  // Its HistoryAddress in this commit. Bucket 0: it has none.
  uint32_t bucket = 0;
  QueueId queue = {};
  uint32_t part = 0;
};

class CoreState {
 public:
  explicit CoreState(uint8_t partition) : partition_(partition) {}
  CoreState(const CoreState&) = delete;
  CoreState& operator=(const CoreState&) = delete;

  uint8_t partition() const { return partition_; }
  NextNumbers& next() { return next_; }

  // --- queues and types ---
  QueueState* FindQueue(std::string_view name);
  QueueState* FindQueue(QueueId id);
  QueueState* AddQueue(QueueId id, std::string name);
  void RemoveQueue(QueueState* queue);
  const absl::btree_map<std::string, std::unique_ptr<QueueState>, std::less<>>& queues() const { return queues_; }
  void Count(QueueState* queue, Counter counter, int64_t change) {
    if (change == 0) return;
    CounterOf(queue->counters, counter) += static_cast<uint64_t>(change);
    MarkDirty(queue);
  }
  // The task's spec waits in the queue from now on, or, negative, no more. Nothing where that is not counted.
  void CountBytes(QueueState* queue, TaskId task, int64_t size) {
    if (queue->counts_bytes_of(task)) SetBytes(queue, queue->waiting_bytes + static_cast<uint64_t>(size));
  }
  void SetBytes(QueueState* queue, uint64_t bytes);
  // See usage/README.md.
  void AddStoredBytes(QueueState* queue, int64_t bytes) {
    queue->totals.bytes += bytes;
    for (quota::Account* account : queue->quotas) account->local_bytes += bytes;
    MarkDirty(queue);
  }
  void AddStoredBytes(QueueId id, int64_t bytes) {
    if (QueueState* queue = FindQueue(id)) AddStoredBytes(queue, bytes);
  }
  const usage::Coverage& coverage() const { return coverage_; }
  void SetCoverage(const usage::Coverage& coverage) {
    coverage_ = coverage;
    changes_.coverage = true;
  }

  // A type of which a worker with certain labels (LabelText) is asked for is another type: what orders tasks knows
  // nothing of labels. Empty id: unknown.
  TypeId FindType(std::string_view name, std::string_view labels = {}) const;
  // The plain name.
  std::string_view TypeName(TypeId id) const;
  std::string_view TypeLabels(TypeId id) const;
  bool has_labelled_types() const { return labelled_types_; }
  bool IsGraph(TypeId id) const { return labelled_types_ && TypeLabels(id) == flows::kGraphLabel; }
  bool IsStartedHandler(TypeId id) const { return TypeLabels(id).ends_with(flows::kStepsLabel); }
  uint32_t PrecedenceOf(TypeId id) const { return IsStartedHandler(id) ? kStartedPrecedence : PrecedenceBits(id); }
  // The one that stands for all types of the same name where they count together: throttles, usual run times. The
  // oldest of them.
  TypeId BaseType(TypeId id) const { return labelled_types_ ? FindBaseType(TypeName(id)) : RegisteredType(id); }
  TypeId FindBaseType(std::string_view name) const;
  void AddType(TypeId id, std::string name, std::string labels);
  // Excludes the types of pinned tasks, of which every deploy adds some.
  size_t type_count() const { return type_names_.size() - pinned_types_; }
  // The same by TypeRecord.queue.
  std::map<std::string, uint64_t>& types_by_queue() { return types_by_queue_; }
  struct TypeTexts {
    std::string name;
    std::string labels;
  };
  const absl::btree_map<TypeId, TypeTexts>& types() const { return type_names_; }

  // A task of this base type ran for so long. Deltas have it when the number of runs has doubled, checkpoints always.
  void AddRun(TypeId type, Span run_duration);
  const RunSketches& run_sketches() const { return run_sketches_; }

  // --- lanes ---
  Lane* FindLane(const LaneKey& key);
  Lane* FindLane(LaneId id) { return lanes_.Find(id); }
  // Notes that the lane exists from this batch on. `group`: see Lane::group.
  Lane* CreateLane(const LaneKey& key, uint64_t group);
  // Takes an empty or purged lane out. Its stored segments are garbage from then on.
  void RemoveLane(Lane* lane);
  const absl::btree_map<LaneId, std::unique_ptr<Lane>>& lanes() const { return lanes_.all(); }
  // Those in memory: also of purged queues, until the janitor is done with them.
  size_t lane_count() const { return lanes_.all().size() + purged_lanes_.size(); }
  void AppendRun(Lane* lane, const FreshRun& run, uint32_t tasks);
  // The front run was taken as a whole. REQUIRES: runs.has_front().
  void PopRun(Lane* lane);
  void SetFrontPosition(Lane* lane, uint16_t position);
  void ChangeFresh(Lane* lane, int64_t change);
  void ChangeTimed(Lane* lane, int64_t count, int64_t due);
  void SetDueCursor(Lane* lane, const TimerPosition& cursor);
  void MarkDirty(Lane* lane) {
    if (lane->change < 0) NoteChange(lane);
  }
  // Moves the back of the lane's runs out: the caller stores it as segment number segment_end - 1. Called when
  // ShouldSpill.
  std::vector<FreshRun> SpillBack(Lane* lane);
  // The next stored segment has been read.
  void LoadSegment(Lane* lane, const std::vector<FreshRun>& runs);
  // The holders of the lane's FIFO key; see Lane.
  void PutHold(Lane* lane, const KeyHold& hold);
  void RemoveHold(Lane* lane, TaskId task);

  // --- blocks ---
  BlockState* FindBlock(BlockId id) { return blocks_.Find(id); }
  // In a long backlog of many lanes each task has another block, whose state is far from the processor. These two
  // change nothing; they let such reads wait at the same time. The first comes before FindBlock, the second before End.
  void ExpectBlock(BlockId id) { blocks_.Expect(id); }
  void ExpectEnd(TaskId task);
  // The state of a block that has `total` slots; made at the first call.
  BlockState* TouchBlock(BlockId id, uint32_t total);
  void MarkGone(BlockState* block, uint32_t slot);
  void MarkCompacted(BlockState* block);
  // The block's last task is finished.
  void RemoveBlock(BlockState* block);
  const absl::btree_map<BlockId, std::unique_ptr<BlockState>>& blocks() const { return blocks_.all(); }

  // --- leases ---
  uint32_t RunningSuspects(QueueId queue) const;
  Lease* FindLease(TaskId task);
  // For the holder of a FIFO key, which may be running in a dead-letter queue.
  Lease* FindLeaseIn(QueueId queue, TaskId task) {
    Lease* lease = FindLease(task);
    return lease != nullptr && lease->queue == queue ? lease : nullptr;
  }
  Lease& LeaseAt(uint32_t index) { return leases_[index]; }
  LeaseList& LeasesOf(SessionNumber session);
  const absl::btree_map<SessionNumber, std::unique_ptr<LeaseList>>& lease_lists() const { return lease_lists_; }
  // Adds it to its session's list and notes it.
  Lease* AddLease(const Lease& lease);
  // Copies the identifiers out of the spec, so that the completion need not read the block again.
  void KeepIdentifiers(Lease* lease, std::string_view spec);
  void Start(Lease* lease, Time start_time);
  // The same for a lease that ends in this step: nobody will read of its start.
  void StartEnding(Lease* lease, Time start_time);
  // For a pull lease that ends in this step, and whose task never ran.
  void UndoStart(Lease* lease);
  void RequestCancel(Lease* lease);
  // Makes it a pull lease, or changes its terms. They end with the lease.
  void SetPullTerms(Lease* lease, const pull::LeaseTerms& terms);
  const pull::LeaseTable& pull_leases() const { return pull_leases_; }
  // They end with the lease, which becomes metered.
  void SetRunCosts(Lease* lease, costs::RunCosts run);
  const costs::RunCosts* FindRunCosts(TaskId task) const;
  const std::map<TaskId, costs::RunCosts>& run_costs() const { return run_costs_; }
  // The task has a TaskRecord from now on.
  void MakeExceptional(Lease* lease);
  // The record that a running task was delivered with, as long as nothing was written to it; null: it is to be read.
  using Record = std::unique_ptr<internal::v1::TaskRecord>;
  void KeepRecord(TaskId task, Record record) { records_[task] = std::move(record); }
  Record DropRecord(TaskId task) {
    auto kept = records_.extract(task);
    return kept.empty() ? nullptr : std::move(kept.mapped());
  }
  const internal::v1::TaskRecord* FindRecord(TaskId task) const {
    const auto found = records_.find(task);
    return found == records_.end() ? nullptr : found->second.get();
  }
  size_t lease_count() const { return lease_index_.size(); }
  // Session by session in the order of their numbers, each in the order of delivery.
  void ForEachLease(absl::FunctionRef<void(const Lease&)> visit) const;
  // Notes what happened to a task: removes its lease, marks its slot finished in `block` (may be null if neither slot
  // nor bucket is concerned).
  void End(TaskId task, const Ending& ending, BlockState* block, uint64_t sequence);
  void ForgetSession(SessionNumber session);

  // --- keys that the store does not have yet ---
  YoungKeys& young() { return young_; }
  const YoungKeys& young() const { return young_; }

  // --- meters ---
  // What a throttle's meter keeps beyond a restart; none: the default.
  const MeterTimes& TimesOf(const MeterKey& key) const;
  void SetTimes(const MeterKey& key, MeterTimes times);
  // Forgets some of what says nothing any more: called once for each meter that gets times, so that they do not heap
  // up.
  void PruneTimes(Time now);
  const absl::btree_map<MeterKey, MeterTimes>& meter_times() const { return meter_times_; }

  // Stored segments of lanes that are gone: {lane, first, end}. Deleted with the next checkpoint.
  struct SegmentGarbage {
    LaneId lane;
    uint64_t begin = 0;
    uint64_t end = 0;
  };
  std::vector<SegmentGarbage>& segment_garbage() { return segment_garbage_; }

  // Lanes of purged queues, whose slots are still to be finished block by block (janitor.h).
  struct PurgedLane {
    LaneId lane;
    uint64_t segment_begin = 0;
    uint64_t segment_end = 0;
    uint64_t timed_count = 0;  // timers left in the store
    bool fifo = false;
    std::vector<FreshRun> runs;  // from the back: the last is handled next
  };
  const std::vector<PurgedLane>& purged_lanes() const { return purged_lanes_; }
  // Takes a lane out with all that waits in it.
  void PurgeLane(Lane* lane);
  // For the janitor, and for recovery: the last purged lane's last run is done with; the lane's next segment has been
  // read; the lane is done with.
  void PopPurgedRun();
  void LoadPurgedSegment(std::vector<FreshRun> runs);
  void RemovePurgedLane();

  // What changed in this batch, for the codec; cleared by ClearChanges.
  struct Changes {
    std::vector<QueueState*> queues;
    struct LaneChange {
      LaneId lane;
      LaneKey key;
      uint64_t group = 0;
      // What happened to its runs, in order: see state_codec.h.
      std::string operations;
    };
    std::vector<LaneChange> lanes;  // may have been removed since
    std::vector<LaneId> removed_lanes;
    std::vector<std::pair<BlockId, uint32_t>> touched_blocks;
    std::vector<TaskId> gone;
    std::vector<BlockId> compacted_blocks;
    std::vector<uint32_t> leased;        // for LeaseAt: nothing ends in the batch that delivers it
    std::vector<TaskId> updated_leases;  // started, asked to cancel, made exceptional
    std::vector<TaskId> pull_terms;
    std::vector<TaskId> run_costs;
    std::vector<std::pair<TaskId, Ending>> endings;
    // Purge: lane and operation, as in LaneChange::operations; an empty list of operations: the lane was removed.
    std::string purge_operations;
    size_t purged_lanes = 0;  // the last so many of CoreState::purged_lanes
    absl::btree_set<MeterKey> meters;
    std::vector<TypeId> run_sketches;
    bool coverage = false;
    void Clear();
    bool empty() const;
  };
  Changes& changes() { return changes_; }
  bool has_changes() const { return !changes_.empty() || !young_.changes().empty(); }
  void ClearChanges();

  // For recovery: puts things in place without noting a change.
  void RestoreRuns(TypeId type, const RunSketch& sketch) { run_sketches_.Restore(type, sketch); }
  Lane* RestoreLane(LaneId id, const LaneKey& key, uint64_t group);
  void RestorePurgedLane(PurgedLane lane) { purged_lanes_.push_back(std::move(lane)); }

 private:
  void MarkDirty(QueueState* queue) {
    if (queue->dirty) return;
    queue->dirty = true;
    changes_.queues.push_back(queue);
  }
  void NoteChange(Lane* lane);
  void RemoveLease(uint32_t index);
  void NoteOperation(Lane* lane, RunOperation operation);

  const uint8_t partition_;
  NextNumbers next_;
  absl::btree_map<std::string, std::unique_ptr<QueueState>, std::less<>> queues_;
  absl::flat_hash_map<QueueId, QueueState*> queues_by_id_;
  // Most look-ups repeat the one before.
  QueueState* last_queue_ = nullptr;

  absl::flat_hash_map<std::string, TypeId> types_;  // by names, and for those with labels by both
  absl::btree_map<TypeId, TypeTexts> type_names_;
  absl::flat_hash_map<std::string, TypeId> base_types_;
  bool labelled_types_ = false;
  size_t pinned_types_ = 0;
  RunSketches run_sketches_;
  IdMap<Lane, 16'384> lanes_;
  // By their keys, without a copy of them.
  struct HashLane {
    using is_transparent = void;
    size_t operator()(const LaneKey& key) const { return absl::Hash<LaneKey>()(key); }
    size_t operator()(const Lane* lane) const { return (*this)(lane->key); }
  };
  struct SameLane {
    using is_transparent = void;
    static const LaneKey& KeyOf(const LaneKey& key) { return key; }
    static const LaneKey& KeyOf(const Lane* lane) { return lane->key; }
    template <class A, class B>
    bool operator()(const A& a, const B& b) const {
      return KeyOf(a) == KeyOf(b);
    }
  };
  absl::flat_hash_set<Lane*, HashLane, SameLane> lanes_by_key_;
  IdMap<BlockState, 32'768> blocks_;
  std::vector<Lease> leases_;
  std::vector<uint32_t> free_leases_;
  absl::flat_hash_map<QueueId, uint32_t> running_suspects_;
  absl::flat_hash_map<TaskId, uint32_t> lease_index_;
  uint32_t last_lease_ = kNoLease;  // probably the next to be looked up
  absl::flat_hash_map<TaskId, Record> records_;
  absl::btree_map<SessionNumber, std::unique_ptr<LeaseList>> lease_lists_;
  // Most look-ups repeat the one before.
  SessionNumber last_session_;
  LeaseList* last_list_ = nullptr;
  absl::btree_map<MeterKey, MeterTimes> meter_times_;
  // What is over is looked for from here, a little with each change.
  MeterKey prune_hand_;
  std::vector<SegmentGarbage> segment_garbage_;
  std::vector<PurgedLane> purged_lanes_;
  YoungKeys young_;
  Changes changes_;
  std::map<std::string, uint64_t> types_by_queue_;
  pull::LeaseTable pull_leases_;
  std::deque<std::string> lease_identifiers_;  // by index in leases_; leases point into the strings
  usage::Coverage coverage_;
  std::map<TaskId, costs::RunCosts> run_costs_;
};

// Everything that a recovery restores, as text, a line for each queue, lane, block and lease; for tests and diagnoses.
std::string RenderState(const CoreState& state);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_CORE_STATE_H_
