#include "broker/core/state/state_codec.h"

#include <algorithm>
#include <climits>
#include <cmath>

#include "broker/storage/differences.h"
#include "broker/storage/history.h"
#include "common/coding.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

enum Section : char {
  kQueueCounters = 1,
  kLaneChanged = 2,
  kLaneRemoved = 3,
  kBlockTouched = 4,
  kSlotsGone = 5,
  kBlockCompacted = 6,
  kLeases = 7,
  kLeasesUpdated = 8,
  kEndings = 9,
  kLanePurged = 10,
  kPurgeProgress = 11,
  kLaneOfFormat3 = 12,
  kBlock = 13,
  kSegmentGarbage = 14,
  kMeter = 15,
  kWaitingBytes = 16,
  kLanesKnown = 17,
  kRunTimes = 18,
  kYoungKeys = 19,
  kLane = 20,
  kBlockedTasks = 21,
  kPullLease = 22,
  kStoppedTasks = 27,
  kStoredBytes = 30,
  kCoverage = 31,
  kRunCosts = 40,
  kReservationTime = 41,
  kMeterUsage = 42,
  kCoverageQueue = 43,
};

enum LeaseFlag : uint8_t {
  kAsBefore = 1,
  kExceptional = 2,
  kStarted = 4,
  kCancelRequested = 8,
  kOtherCreateTime = 16,
  kOtherLane = 32,
  kOtherAttempt = 64
};
enum EndingFlag : uint8_t {
  kLeaseRemoved = 1,
  kSlotFinished = 2,
  kHasHistory = 4,
  kHistoryAsBefore = 8,
  kOtherRecord = 16
};

// Flattened, because GCC stops inlining std::string::push_back in a unit of this size.
template <class... Numbers>
[[gnu::flatten]] void PutVarints(std::string* out, Numbers... numbers) {
  (PutVarint(out, numbers), ...);
}
// The beginning of a section.
template <class... Numbers>
void PutSection(std::string* out, Section section, Numbers... numbers) {
  out->push_back(section);
  PutVarints(out, numbers...);
}

void PutNext(std::string* out, const NextNumbers& next) {
  PutVarints(out, next.block, next.lane, next.queue, next.type, next.session);
}

uint32_t GetVarint32(Decoder& decoder) { return static_cast<uint32_t>(decoder.Varint()); }

void PutYoungKeys(std::string* out, std::string_view changes) {
  if (changes.empty()) return;
  PutSection(out, kYoungKeys, changes.size());
  *out += changes;
}

void PutQueue(std::string* out, QueueState& queue) {
  PutSection(out, kQueueCounters, queue.id.value());
  for (int i = 0; i < kCounterCount; ++i) PutVarint(out, CounterOf(queue.counters, static_cast<Counter>(i)));
  if (queue.counters.blocked != 0) PutSection(out, kBlockedTasks, queue.id.value(), queue.counters.blocked);
  if (queue.counters.stopped != 0) PutSection(out, kStoppedTasks, queue.id.value(), queue.counters.stopped);
  if (queue.bytes_noted) PutSection(out, kWaitingBytes, queue.id.value(), queue.waiting_bytes);
  if (const usage::QueueTotals& totals = queue.totals; totals.bytes != 0 || totals.open_bytes != 0) {
    PutSection(out, kStoredBytes, queue.id.value(), ZigZag(totals.bytes), totals.open_bucket,
               ZigZag(totals.open_bytes));
  }
}

void GetStoredBytes(Decoder& decoder, CoreState* state) {
  QueueState* queue = state->FindQueue(QueueId(GetVarint32(decoder)));
  const usage::QueueTotals totals{decoder.Signed(), GetVarint32(decoder), decoder.Signed()};
  if (queue != nullptr) queue->totals = totals;
}

void PutCoverage(std::string* out, const usage::Coverage& coverage) {
  PutSection(out, kCoverage, coverage.start_block, coverage.start_sequence, coverage.next_block, coverage.next_task,
             coverage.next_history.bucket, coverage.next_history.sequence);
  if (coverage.next_history.queue != 0) PutSection(out, kCoverageQueue, coverage.next_history.queue);
}

usage::Coverage GetCoverage(Decoder& decoder) {
  return {decoder.Varint(),
          decoder.Varint(),
          decoder.Varint(),
          decoder.Varint(),
          {.bucket = decoder.Varint(), .sequence = decoder.Varint()}};
}

// Beside the priority: whether there is a name, and whether it is that of a FIFO key.
enum LaneFlag : uint8_t { kPriority = 0x0f, kNamed = 0x10, kFifo = 0x20 };

char* WritePriority(char* out, uint8_t priority, bool fifo, uint64_t name) {
  *out++ = static_cast<char>(priority | (name != 0 ? kNamed : 0) | (fifo ? kFifo : 0));
  return name != 0 ? WriteBigEndian(out, name, sizeof name) : out;
}

void PutPriority(std::string* out, uint8_t priority, bool fifo, uint64_t name) {
  char bytes[1 + sizeof name];
  out->append(bytes, static_cast<size_t>(WritePriority(bytes, priority, fifo, name) - bytes));
}

void GetPriority(Decoder& decoder, uint8_t* priority, bool* fifo, uint64_t* name) {
  const uint8_t byte = decoder.Byte();
  *priority = byte & kPriority;
  *fifo = (byte & kFifo) != 0;
  *name = (byte & kNamed) != 0 ? decoder.Big64() : 0;
}

void PutLaneKey(std::string* out, const LaneKey& key, uint64_t group) {
  PutVarints(out, key.queue.value(), key.type.value());
  PutPriority(out, key.priority, key.fifo, key.name);
  if (key.fifo) PutBig64(out, group);
}

LaneKey GetLaneKey(Decoder& decoder, uint64_t* group) {
  LaneKey key;
  key.queue = QueueId(GetVarint32(decoder));
  key.type = TypeId(GetVarint32(decoder));
  GetPriority(decoder, &key.priority, &key.fifo, &key.name);
  *group = key.fifo ? decoder.Big64() : key.name;
  return key;
}

// In place of a task id, which is never this small: a list of holders follows.
constexpr uint64_t kHolderList = 1;

KeyHold GetHold(Decoder& decoder, uint64_t task) {
  const uint64_t due = task == 0 ? 0 : decoder.Varint();
  return {TaskId(task), due == 0 ? kNever : static_cast<Time>(due - 1)};
}

void PutLaneCounts(std::string* out, const Lane& lane) {
  PutVarints(out, lane.fresh_count, lane.timed_count(), lane.timed_due());
  const TimerPosition cursor = lane.due_cursor();
  PutSigned(out, cursor.due);
  PutVarints(out, cursor.task.value(), lane.runs.has_front() ? lane.runs.front().position : uint16_t{0});
  if (!lane.key.fifo) return;
  if (lane.hold() == nullptr) return PutVarint(out, 0);
  if (lane.has_several_holds()) PutVarints(out, kHolderList, 1 + lane.rest->later_holds->size());
  for (size_t i = 0; const KeyHold* hold = lane.hold_at(i); ++i) {
    PutVarints(out, hold->task.value(), hold->due == kNever ? 0 : static_cast<uint64_t>(hold->due) + 1);
  }
}

void GetLaneCounts(Decoder& decoder, Lane* lane) {
  lane->fresh_count = decoder.Varint();
  const LaneTimers timers{decoder.Varint(), decoder.Varint(), {decoder.Signed(), TaskId(decoder.Varint())}};
  const uint64_t position = decoder.Varint();
  if (lane->runs.has_front()) lane->runs.front().position = static_cast<uint16_t>(position);
  if (lane->rest != nullptr || timers != LaneTimers()) lane->MakeRest().timers = timers;
  if (!lane->key.fifo) return;
  const uint64_t first = decoder.Varint();
  if (first != kHolderList) return lane->SetHold(GetHold(decoder, first));
  lane->SetHold(KeyHold());
  for (uint64_t left = decoder.Varint(); left > 0 && decoder.ok(); --left) {
    const KeyHold hold = GetHold(decoder, decoder.Varint());
    if (hold.task.value() > kHolderList) lane->PutHold(hold);
  }
}

void PutRuns(std::string* out, absl::Span<const FreshRun> runs, bool fifo) {
  PutVarint(out, runs.size());
  for (const FreshRun& run : runs) {
    // A backlog has millions of them: each is appended in one piece.
    char bytes[5 * kVarintBytesMax];
    char* end = WriteVarint(WriteVarint(bytes, run.block.value()), ZigZag(run.since));
    end = WriteVarint(WriteVarint(end, run.entry_and_count()), run.position);
    if (fifo) end = WriteVarint(end, run.kind);
    out->append(bytes, static_cast<size_t>(end - bytes));
  }
}

// As a recovery finds it: without the segments that this checkpoint deletes.
void PutLane(std::string* out, const Lane& lane) {
  PutSection(out, kLane, lane.id.value());
  PutLaneKey(out, lane.key, lane.group);
  PutVarints(out, lane.runs.segment_begin(), lane.runs.segment_end(), lane.runs.segment_deleted_next());
  PutRuns(out, {&lane.runs.front(), lane.runs.has_front() ? 1u : 0u}, lane.key.fifo);
  lane.runs.EncodeBehindFront(out);
  PutLaneCounts(out, lane);
}

std::vector<FreshRun> GetRuns(Decoder& decoder, bool fifo) {
  std::vector<FreshRun> runs;
  const uint64_t count = decoder.Varint();
  runs.reserve(std::min(count, kSegmentRuns));
  for (uint64_t i = 0; i < count && decoder.ok(); ++i) {
    FreshRun run{BlockId(decoder.Varint()), decoder.Signed()};
    run.set_entry_and_count(decoder.Varint());
    run.position = static_cast<uint16_t>(decoder.Varint());
    if (fifo) run.kind = GetVarint32(decoder);
    runs.push_back(run);
  }
  return runs;
}

absl::Status GetLane(Decoder& decoder, Section section, CoreState* state) {
  const LaneId id(GetVarint32(decoder));
  uint64_t group = 0;
  const LaneKey key = GetLaneKey(decoder, &group);
  if (state->FindLane(id) != nullptr) return absl::DataLossError("a checkpoint refers to a lane twice");
  Lane* lane = state->RestoreLane(id, key, group);
  const uint64_t segment_begin = decoder.Varint();
  const uint64_t segment_end = decoder.Varint();
  const uint64_t segment_deleted = decoder.Varint();
  const std::vector<FreshRun> first = GetRuns(decoder, key.fifo);
  const bool is_packed = section == kLane;
  auto next =
      is_packed ? PackedRuns::Decode(decoder) : PackedRuns(absl::MakeSpan(first).subspan(first.empty() ? 0 : 1));
  auto back = is_packed ? PackedRuns::Decode(decoder) : PackedRuns(GetRuns(decoder, key.fifo));
  if (!next || !back) return absl::DataLossError("the runs of a checkpoint's lane are corrupt");
  lane->runs.Restore(first.empty() ? FreshRun() : first.front(), *std::move(next), segment_begin, segment_end,
                     segment_deleted, *std::move(back));
  GetLaneCounts(decoder, lane);
  return absl::OkStatus();
}

void PutBits(std::string* out, const std::vector<uint64_t>& words) {
  PutVarint(out, words.size());
  for (uint64_t word : words) PutBig64(out, word);
}

std::vector<uint64_t> GetBits(Decoder& decoder) {
  std::vector<uint64_t> words;
  const uint64_t count = decoder.Varint();
  for (uint64_t i = 0; i < count && decoder.ok(); ++i) words.push_back(decoder.Big64());
  return words;
}

// None at all, or a bit for each slot and none beyond.
bool BitsFit(const std::vector<uint64_t>& words, uint64_t slots) {
  if (words.empty()) return true;
  return words.size() == (slots + 63) / 64 && (slots % 64 == 0 || words.back() >> slots % 64 == 0);
}

// Task ids as differences to the one before: neighbours cost one byte.
class TaskDifferences {
 public:
  void Put(std::string* out, TaskId task) {
    PutSigned(out, static_cast<int64_t>(task.value() - last_));
    last_ = task.value();
  }
  TaskId Get(Decoder& decoder) {
    last_ += static_cast<uint64_t>(decoder.Signed());
    return TaskId(last_);
  }

 private:
  uint64_t last_ = 0;
};

void PutRunTimes(std::string* out, const CoreState& state, TypeId type) {
  const RunSketch* sketch = state.run_sketches().Find(type);
  if (sketch == nullptr) return;
  PutSection(out, kRunTimes, type.value(), static_cast<uint64_t>(sketch->count()),
             static_cast<uint64_t>(sketch->mean()), static_cast<uint64_t>(std::sqrt(sketch->variance())));
}

void PutMeter(std::string* out, const MeterKey& key, const MeterTimes& times) {
  PutSection(out, kMeter, key.throttle.value());
  PutBig64(out, key.scope);
  PutSigned(out, times.full);
  PutSigned(out, times.cooled_until);
  if (times.window.empty() && times.average.count == 0) return;
  PutSection(out, kMeterUsage, key.throttle.value());
  PutBig64(out, key.scope);
  PutVarint(out, times.average.total);
  PutVarint(out, times.average.count);
  PutVarint(out, times.window.size());
  Time before = 0;
  for (const WindowEntry& entry : times.window) {
    PutSigned(out, entry.end - std::exchange(before, entry.end));
    PutVarint(out, entry.amount);
  }
}

void GetMeterUsage(Decoder& decoder, CoreState* state) {
  const MeterKey key{ThrottleId(decoder.Varint()), decoder.Big64()};
  MeterTimes times = state->TimesOf(key);
  times.average = {decoder.Varint(), decoder.Varint()};
  uint64_t end = 0;
  for (uint64_t left = decoder.Varint(); left > 0 && decoder.ok(); --left) {
    end += static_cast<uint64_t>(decoder.Signed());
    times.window.push_back({static_cast<Time>(end), decoder.Varint()});
  }
  if (decoder.ok()) state->SetTimes(key, std::move(times));
}

int FlagsOf(const Lease& lease) {
  return (lease.exceptional ? kExceptional : 0) | (lease.started ? kStarted : 0) |
         (lease.cancel_requested ? kCancelRequested : 0);
}

// Each lease with what is not as in the one before.
class LeaseWriter {
 public:
  LeaseWriter(std::string* out, size_t count) : out_(out) {
    if (count > 0) PutSection(out, kLeases, count);
  }
  // The lease stays in its place until the next one was put.
  [[gnu::flatten]] void Put(const Lease& lease) {
    const Lease& last = *last_;
    const bool as_before = last_ != &none_ && lease.session == last.session && lease.queue == last.queue &&
                           lease.type == last.type && lease.start_time == last.start_time;
    const bool other_create_time = as_before && lease.create_time != last.create_time;
    const bool other_lane =
        as_before && (lease.priority != last.priority || lease.fifo != last.fifo || lease.lane_name != last.lane_name);
    const bool other_attempt = as_before && lease.attempt != last.attempt;
    char head[5 * kVarintBytesMax];
    char* end = WriteDifference(head, lease.task.value(), last.task.value());
    end = WriteDifference(end, lease.token.value(), last.token.value());
    *end++ = static_cast<char>((as_before ? kAsBefore : 0) | (other_create_time ? kOtherCreateTime : 0) |
                               (other_lane ? kOtherLane : 0) | (other_attempt ? kOtherAttempt : 0) | FlagsOf(lease));
    last_ = &lease;
    if (other_create_time) end = WriteDifference(end, lease.create_time, last.create_time);
    if (other_lane) end = WritePriority(end, lease.priority, lease.fifo, lease.lane_name);
    out_->append(head, static_cast<size_t>(end - head));
    if (other_attempt) PutVarint(out_, lease.attempt);
    if (as_before) return;
    PutVarints(out_, lease.session.value(), lease.queue.value(), lease.type.value());
    PutPriority(out_, lease.priority, lease.fifo, lease.lane_name);
    PutVarint(out_, lease.attempt);
    PutSigned(out_, lease.create_time);
    PutSigned(out_, lease.start_time);
  }

 private:
  std::string* const out_;
  const Lease none_{};
  const Lease* last_ = &none_;
};

// Writes nothing if the lease has ended.
void PutPullLease(std::string* out, const CoreState& state, TaskId task) {
  const pull::LeaseTerms* terms = state.pull_leases().Find(task);
  if (terms == nullptr) return;
  PutSection(out, kPullLease, task.value(), ZigZag(terms->deadline), ZigZag(terms->limit), terms->request);
}

void PutRunCosts(std::string* out, const CoreState& state, TaskId task) {
  const costs::RunCosts* run = state.FindRunCosts(task);
  if (run == nullptr) return;
  PutSection(out, kRunCosts, task.value());
  PutBytes(out, run->declared);
  out->push_back(static_cast<char>(run->only_replays));
  PutVarint(out, run->charges.size());
  for (const auto& [throttle, charge] : run->charges) {
    PutVarint(out, throttle.value());
    PutVarint(out, charge.reserved);
    PutVarint(out, charge.reported ? *charge.reported + 1 : 0);
  }
  if (run->reserved_at != 0) PutSection(out, kReservationTime, task.value(), ZigZag(run->reserved_at));
}

costs::RunCosts GetRunCosts(Decoder& decoder) {
  costs::RunCosts run;
  run.declared = decoder.Bytes();
  run.only_replays = decoder.Byte() != 0;
  for (uint64_t left = decoder.Varint(); left > 0 && decoder.ok(); --left) {
    costs::Charge& charge = run.charges[ThrottleId(decoder.Varint())];
    charge.reserved = decoder.Varint();
    if (const uint64_t reported = decoder.Varint(); reported != 0) charge.reported = reported - 1;
  }
  return run;
}

void GetLeases(Decoder& decoder, CoreState* state) {
  const uint64_t count = decoder.Varint();
  TaskDifferences tasks;
  Lease lease;
  for (uint64_t i = 0; i < count && decoder.ok(); ++i) {
    lease.task = tasks.Get(decoder);
    lease.token = FencingToken(lease.token.value() + static_cast<uint64_t>(decoder.Signed()));
    const uint8_t flags = decoder.Byte();
    lease.exceptional = (flags & kExceptional) != 0;
    lease.started = (flags & kStarted) != 0;
    lease.cancel_requested = (flags & kCancelRequested) != 0;
    if ((flags & kOtherCreateTime) != 0) {
      // In a broken delta it may wrap around.
      lease.create_time =
          static_cast<Time>(static_cast<uint64_t>(lease.create_time) + static_cast<uint64_t>(decoder.Signed()));
    }
    if ((flags & kOtherLane) != 0) GetPriority(decoder, &lease.priority, &lease.fifo, &lease.lane_name);
    if ((flags & kOtherAttempt) != 0) lease.attempt = static_cast<uint16_t>(decoder.Varint());
    if ((flags & kAsBefore) == 0) {
      lease.session = SessionNumber(decoder.Varint());
      lease.queue = QueueId(GetVarint32(decoder));
      lease.type = TypeId(GetVarint32(decoder));
      GetPriority(decoder, &lease.priority, &lease.fifo, &lease.lane_name);
      lease.attempt = static_cast<uint16_t>(decoder.Varint());
      lease.create_time = decoder.Signed();
      lease.start_time = decoder.Signed();
    }
    if (decoder.ok()) state->AddLease(lease);
  }
}

absl::Status ReplayRuns(std::string_view operations, Lane* lane, SegmentReader read_segment, CoreState* state) {
  Decoder decoder(operations);
  while (decoder.ok() && !decoder.done()) {
    switch (static_cast<RunOperation>(decoder.Byte())) {
      case RunOperation::kAppend: {
        FreshRun run{BlockId(decoder.Varint()), decoder.Signed()};
        run.set_entry_and_count(decoder.Varint());
        if (lane->key.fifo) run.kind = GetVarint32(decoder);
        state->AppendRun(lane, run, 0);
        break;
      }
      case RunOperation::kSpill:
        state->SpillBack(lane);
        break;
      case RunOperation::kPop:
        if (!lane->runs.has_front()) return absl::DataLossError("a delta pops a run that does not exist");
        state->PopRun(lane);
        break;
      case RunOperation::kLoadSegment: {
        if (lane->runs.has_front() || lane->runs.segment_begin() == lane->runs.segment_end()) {
          return absl::DataLossError("a delta reads a segment that does not exist");
        }
        ASSIGN_OR_RETURN(const std::vector<FreshRun> runs,
                         read_segment(lane->id, lane->runs.segment_begin(), lane->key.fifo));
        state->LoadSegment(lane, runs);
        break;
      }
      default:
        return absl::DataLossError("a delta has an unknown run operation");
    }
  }
  return decoder.ok() ? absl::OkStatus() : absl::DataLossError("a delta's run operations are truncated");
}

absl::Status ReplayPurge(std::string_view operations, SegmentReader read_segment, CoreState* state) {
  Decoder decoder(operations);
  while (decoder.ok() && !decoder.done()) {
    const LaneId lane(GetVarint32(decoder));
    const uint8_t operation = decoder.Byte();
    if (state->purged_lanes().empty() || state->purged_lanes().back().lane != lane) {
      return absl::DataLossError("a delta purges a lane that does not exist");
    }
    if (operation == 0) {
      state->RemovePurgedLane();
    } else if (operation == static_cast<uint8_t>(RunOperation::kPop)) {
      if (state->purged_lanes().back().runs.empty())
        return absl::DataLossError("a delta purges a run that does not exist");
      state->PopPurgedRun();
    } else {
      const CoreState::PurgedLane& purged = state->purged_lanes().back();
      ASSIGN_OR_RETURN(std::vector<FreshRun> runs, read_segment(lane, purged.segment_begin, purged.fifo));
      state->LoadPurgedSegment(std::move(runs));
    }
  }
  return decoder.ok() ? absl::OkStatus() : absl::DataLossError("a delta's purge is truncated");
}

void PutPurgedLane(std::string* out, const CoreState::PurgedLane& purged) {
  PutSection(out, kLanePurged, purged.lane.value(), purged.segment_begin, purged.segment_end, purged.timed_count);
  out->push_back(purged.fifo);
  PutRuns(out, purged.runs, purged.fifo);
}

}  // namespace

std::string EncodeRuns(const std::vector<FreshRun>& runs, bool fifo) {
  std::string body;
  PutRuns(&body, runs, fifo);
  return body;
}

absl::StatusOr<std::vector<FreshRun>> DecodeRuns(std::string_view body, bool fifo) {
  Decoder decoder(body);
  std::vector<FreshRun> runs = GetRuns(decoder, fifo);
  if (!decoder.ok()) return absl::DataLossError("a segment of a lane is corrupt");
  return runs;
}

std::string EncodeDelta(CoreState& state) {
  CoreState::Changes& changes = state.changes();
  std::string out;
  PutNext(&out, state.next());
  for (QueueState* queue : changes.queues) PutQueue(&out, *queue);
  for (const auto& change : changes.lanes) {
    PutSection(&out, kLaneChanged, change.lane.value());
    PutLaneKey(&out, change.key, change.group);
    PutBytes(&out, change.operations);
    const Lane* lane = state.FindLane(change.lane);
    out.push_back(lane != nullptr);
    if (lane != nullptr) PutLaneCounts(&out, *lane);
  }
  for (LaneId removed : changes.removed_lanes) PutSection(&out, kLaneRemoved, removed.value());
  // The janitor rests in a batch that purges, so they are the last.
  const auto& purged = state.purged_lanes();
  for (size_t i = purged.size() - changes.purged_lanes; i < purged.size(); ++i) PutPurgedLane(&out, purged[i]);
  if (!changes.purge_operations.empty()) {
    PutSection(&out, kPurgeProgress, changes.purge_operations.size());
    out += changes.purge_operations;
  }
  for (const auto& [block, total] : changes.touched_blocks) PutSection(&out, kBlockTouched, block.value(), total);
  if (!changes.gone.empty()) {
    PutSection(&out, kSlotsGone, changes.gone.size());
    TaskDifferences tasks;
    for (TaskId task : changes.gone) tasks.Put(&out, task);
  }
  for (BlockId block : changes.compacted_blocks) PutSection(&out, kBlockCompacted, block.value());
  // Endings come before leases: a task that was given back may be lent again in the same batch, but tasks are dealt out
  // last.
  if (!changes.endings.empty()) {
    PutSection(&out, kEndings, changes.endings.size());
    TaskDifferences tasks;
    Ending last;
    for (const auto& [task, ending] : changes.endings) {
      const int history = ending.bucket == 0 ? 0 : ending.bucket == last.bucket ? kHistoryAsBefore : kHasHistory;
      const bool other_record = history != 0 && (ending.queue != last.queue || ending.part != last.part);
      tasks.Put(&out, task);
      out.push_back(static_cast<char>((ending.lease_removed ? kLeaseRemoved : 0) |
                                      (ending.slot_finished ? kSlotFinished : 0) | history |
                                      (other_record ? kOtherRecord : 0)));
      if (history == kHasHistory) PutVarint(&out, last.bucket = ending.bucket);
      if (other_record) PutVarints(&out, (last.queue = ending.queue).value(), last.part = ending.part);
    }
  }
  LeaseWriter leases(&out, changes.leased.size());
  for (uint32_t index : changes.leased) leases.Put(state.LeaseAt(index));
  std::string updates;
  uint64_t update_count = 0;
  TaskDifferences update_tasks;
  for (TaskId task : changes.updated_leases) {
    const Lease* lease = state.FindLease(task);
    if (lease == nullptr) continue;
    update_tasks.Put(&updates, task);
    updates.push_back(static_cast<char>(FlagsOf(*lease)));
    PutSigned(&updates, lease->start_time);
    ++update_count;
  }
  if (update_count > 0) {
    PutSection(&out, kLeasesUpdated, update_count);
    out += updates;
  }
  for (TaskId task : changes.pull_terms) PutPullLease(&out, state, task);
  for (const TaskId task : changes.run_costs) PutRunCosts(&out, state, task);
  for (const MeterKey& key : changes.meters) PutMeter(&out, key, state.TimesOf(key));
  for (TypeId type : changes.run_sketches) PutRunTimes(&out, state, type);
  if (changes.coverage) PutCoverage(&out, state.coverage());
  PutYoungKeys(&out, state.young().changes());
  return out;
}

std::string EncodeCheckpoint(CoreState& state) {
  std::string out = EncodePiece(state, /*first=*/true);
  for (const std::string& blocks : EncodeBlocks(state, SIZE_MAX)) out += blocks;
  AddYoungKeys(state, {}, SIZE_MAX, &out);
  AddLanes(state, LaneId(), 0, SIZE_MAX, &out);
  return out;
}

std::string EncodePiece(CoreState& state, bool first) {
  std::string out;
  PutNext(&out, state.next());
  if (!first) return out;
  if (state.coverage().started()) PutCoverage(&out, state.coverage());
  for (const auto& [name, queue] : state.queues()) PutQueue(&out, *queue);
  for (const auto& purged : state.purged_lanes()) PutPurgedLane(&out, purged);
  LeaseWriter leases(&out, state.lease_count());
  state.ForEachLease([&](const Lease& lease) { leases.Put(lease); });
  for (const auto& [position, task] : state.pull_leases().by_position()) PutPullLease(&out, state, task);
  for (const auto& [task, run] : state.run_costs()) PutRunCosts(&out, state, task);
  for (const auto& [key, times] : state.meter_times()) PutMeter(&out, key, times);
  for (const auto& [type, texts] : state.types()) PutRunTimes(&out, state, type);
  return out;
}

std::deque<std::string> EncodeBlocks(const CoreState& state, size_t piece_bytes) {
  std::deque<std::string> pieces;
  for (const auto& [id, block] : state.blocks()) {
    if (pieces.empty() || pieces.back().size() >= piece_bytes) pieces.emplace_back();
    std::string& out = pieces.back();
    PutSection(&out, kBlock, id.value(), block->total);
    out.push_back(block->compacted);
    PutBits(&out, block->finished);
    PutBits(&out, block->gone);
    PutBytes(&out, block->finishes.body());
    if (out.size() >= piece_bytes) out.shrink_to_fit();
  }
  return pieces;
}

std::string AddYoungKeys(const CoreState& state, const std::string& first, size_t piece_bytes, std::string* piece) {
  std::string changes;
  std::string rest = state.young().AddAll(first, piece_bytes, &changes);
  PutYoungKeys(piece, changes);
  return rest;
}

LaneId AddLanes(CoreState& state, LaneId first, uint64_t sequence, size_t piece_bytes, std::string* piece) {
  auto lane = state.lanes().lower_bound(first);
  for (; lane != state.lanes().end() && piece->size() < piece_bytes; ++lane) {
    if (!lane->second->is_over()) PutLane(piece, *lane->second);
  }
  const LaneId end = lane == state.lanes().end() ? kPastLanes : lane->first;
  for (const auto& garbage : state.segment_garbage()) {
    if (garbage.lane < first || garbage.lane >= end) continue;
    PutSection(piece, kSegmentGarbage, garbage.lane.value(), garbage.begin, garbage.end);
  }
  PutSection(piece, kLanesKnown, end.value(), sequence);
  return end;
}

bool KnownLanes::IsKnown(LaneId lane, uint64_t sequence) const {
  if (ranges_.empty() || sequence > ranges_.back().sequence) return false;
  const auto found =
      std::partition_point(ranges_.begin(), ranges_.end(), [&](const Range& range) { return range.end <= lane; });
  return found != ranges_.end() && sequence <= found->sequence;
}

absl::Status ApplyDelta(std::string_view body, uint64_t sequence, SegmentReader read_segment, KnownLanes* known,
                        CoreState* state) {
  Decoder decoder(body);
  state->next() = {decoder.Varint(), GetVarint32(decoder), GetVarint32(decoder), GetVarint32(decoder),
                   decoder.Varint()};
  while (decoder.ok() && !decoder.done()) {
    switch (const auto section = static_cast<Section>(decoder.Byte())) {
      case kQueueCounters: {
        QueueCounters counters;
        QueueState* queue = state->FindQueue(QueueId(GetVarint32(decoder)));
        for (int i = 0; i < kCounterCount; ++i) CounterOf(counters, static_cast<Counter>(i)) = decoder.Varint();
        if (queue == nullptr) break;  // it was deleted later
        queue->counters = counters;
        queue->totals = {};
        break;
      }
      case kBlockedTasks:
      case kStoppedTasks: {
        QueueState* queue = state->FindQueue(QueueId(GetVarint32(decoder)));
        const uint64_t count = decoder.Varint();
        const Counter counter = section == kBlockedTasks ? Counter::kBlocked : Counter::kStopped;
        if (queue != nullptr) CounterOf(queue->counters, counter) = count;
        break;
      }
      case kStoredBytes:
        GetStoredBytes(decoder, state);
        break;
      case kCoverageQueue: {
        usage::Coverage coverage = state->coverage();
        coverage.next_history.queue = GetVarint32(decoder);
        state->SetCoverage(coverage);
        break;
      }
      case kCoverage:
        state->SetCoverage(GetCoverage(decoder));
        break;
      case kWaitingBytes: {
        QueueState* queue = state->FindQueue(QueueId(GetVarint32(decoder)));
        const uint64_t bytes = decoder.Varint();
        if (queue != nullptr) state->SetBytes(queue, bytes);
        break;
      }
      case kLaneChanged: {
        const LaneId id(GetVarint32(decoder));
        uint64_t group = 0;
        const LaneKey key = GetLaneKey(decoder, &group);
        const std::string_view operations = decoder.Bytes();
        const bool alive = decoder.Byte() != 0;
        if (!decoder.ok()) break;
        if (known->IsKnown(id, sequence)) {
          Lane skipped;
          skipped.key = key;
          if (alive) GetLaneCounts(decoder, &skipped);
          break;
        }
        Lane* lane = state->FindLane(id);
        if (lane == nullptr) lane = state->RestoreLane(id, key, group);
        RETURN_IF_ERROR(ReplayRuns(operations, lane, read_segment, state));
        if (alive) GetLaneCounts(decoder, lane);
        break;
      }
      case kLaneRemoved:
        if (Lane* lane = state->FindLane(LaneId(GetVarint32(decoder)))) state->RemoveLane(lane);
        break;
      case kBlockTouched: {
        const BlockId id(decoder.Varint());
        const uint64_t total = decoder.Varint();
        if (total > TaskId::kSlotsMax) return absl::DataLossError("a delta refers to a block with too many slots");
        if (decoder.ok()) state->TouchBlock(id, static_cast<uint32_t>(total));
        break;
      }
      case kSlotsGone: {
        const uint64_t count = decoder.Varint();
        TaskDifferences tasks;
        for (uint64_t i = 0; i < count && decoder.ok(); ++i) {
          const TaskId task = tasks.Get(decoder);
          BlockState* block = state->FindBlock(BlockId(task.block()));
          if (block == nullptr || task.slot() >= block->total)
            return absl::DataLossError("a delta refers to an unknown slot");
          state->MarkGone(block, task.slot());
        }
        break;
      }
      case kBlockCompacted:
        if (BlockState* block = state->FindBlock(BlockId(decoder.Varint()))) state->MarkCompacted(block);
        break;
      case kLeases:
        GetLeases(decoder, state);
        break;
      case kPullLease: {
        Lease* lease = state->FindLease(TaskId(decoder.Varint()));
        const pull::LeaseTerms terms{decoder.Signed(), decoder.Signed(), decoder.Varint()};
        if (lease == nullptr) return absl::DataLossError("a delta sets the deadline of a lease that does not exist");
        state->SetPullTerms(lease, terms);
        break;
      }
      case kRunCosts: {
        Lease* lease = state->FindLease(TaskId(decoder.Varint()));
        if (lease == nullptr) return absl::DataLossError("a delta sets the costs of a lease that does not exist");
        state->SetRunCosts(lease, GetRunCosts(decoder));
        break;
      }
      case kReservationTime: {
        const TaskId task(decoder.Varint());
        if (state->FindRunCosts(task) == nullptr) return absl::DataLossError("a delta dates costs that do not exist");
        costs::RunCosts run = *state->FindRunCosts(task);
        run.reserved_at = decoder.Signed();
        state->SetRunCosts(state->FindLease(task), std::move(run));
        break;
      }
      case kLeasesUpdated: {
        const uint64_t count = decoder.Varint();
        TaskDifferences tasks;
        for (uint64_t i = 0; i < count && decoder.ok(); ++i) {
          Lease* lease = state->FindLease(tasks.Get(decoder));
          const uint8_t flags = decoder.Byte();
          const Time start = decoder.Signed();
          if (lease == nullptr) return absl::DataLossError("a delta updates a lease that does not exist");
          if (flags & kStarted) state->Start(lease, start);
          if (flags & kCancelRequested) state->RequestCancel(lease);
          if (flags & kExceptional) state->MakeExceptional(lease);
        }
        break;
      }
      case kEndings: {
        const uint64_t count = decoder.Varint();
        TaskDifferences tasks;
        HistoryAddress last;
        for (uint64_t i = 0; i < count && decoder.ok(); ++i) {
          const TaskId task = tasks.Get(decoder);
          const uint8_t flags = decoder.Byte();
          if ((flags & kHasHistory) != 0) last.bucket = GetVarint32(decoder);
          if ((flags & kOtherRecord) != 0) {
            last.queue = QueueId(GetVarint32(decoder));
            last.part = GetVarint32(decoder);
          }
          const Ending ending{(flags & kLeaseRemoved) != 0, (flags & kSlotFinished) != 0,
                              (flags & (kHasHistory | kHistoryAsBefore)) != 0 ? last.bucket : 0, last.queue, last.part};
          BlockState* block = state->FindBlock(BlockId(task.block()));
          if (block != nullptr && task.slot() >= block->total)
            return absl::DataLossError("a delta ends an unknown slot");
          state->End(task, ending, block, sequence);
          if (block != nullptr && block->alive == 0) state->RemoveBlock(block);
        }
        break;
      }
      case kLanePurged: {
        CoreState::PurgedLane purged{LaneId(GetVarint32(decoder)),
                                     decoder.Varint(),
                                     decoder.Varint(),
                                     decoder.Varint(),
                                     decoder.Byte() != 0,
                                     {}};
        purged.runs = GetRuns(decoder, purged.fifo);
        state->RestorePurgedLane(std::move(purged));
        break;
      }
      case kPurgeProgress:
        RETURN_IF_ERROR(ReplayPurge(decoder.Bytes(), read_segment, state));
        break;
      case kLane:
      case kLaneOfFormat3:
        RETURN_IF_ERROR(GetLane(decoder, section, state));
        break;
      case kBlock: {
        const BlockId id(decoder.Varint());
        const uint64_t total = decoder.Varint();
        if (total > TaskId::kSlotsMax) return absl::DataLossError("a checkpoint refers to a block with too many slots");
        if (state->FindBlock(id) != nullptr) return absl::DataLossError("a checkpoint refers to a block twice");
        BlockState* block = state->TouchBlock(id, static_cast<uint32_t>(total));
        block->compacted = decoder.Byte() != 0;
        block->finished = GetBits(decoder);
        block->gone = GetBits(decoder);
        if (!BitsFit(block->finished, total) || !BitsFit(block->gone, total)) {
          return absl::DataLossError("a checkpoint's block has bits set for nonexistent slots");
        }
        for (uint64_t word : block->finished) block->alive -= static_cast<uint32_t>(__builtin_popcountll(word));
        ASSIGN_OR_RETURN(block->finishes, AddressList::Decode(decoder.Bytes()));
        break;
      }
      case kSegmentGarbage: {
        const LaneId lane(GetVarint32(decoder));
        const uint64_t begin = decoder.Varint();
        state->segment_garbage().push_back({lane, begin, decoder.Varint()});
        break;
      }
      case kMeter: {
        const MeterKey key{ThrottleId(decoder.Varint()), decoder.Big64()};
        const MeterTimes times{decoder.Signed(), decoder.Signed()};
        if (decoder.ok()) state->SetTimes(key, times);
        break;
      }
      case kMeterUsage:
        GetMeterUsage(decoder, state);
        break;
      case kLanesKnown: {
        const LaneId end(GetVarint32(decoder));
        known->Add(end, decoder.Varint());
        break;
      }
      case kRunTimes: {
        const TypeId type(GetVarint32(decoder));
        const auto count = static_cast<int>(std::min<uint64_t>(decoder.Varint(), INT_MAX));
        const auto mean = static_cast<double>(decoder.Varint());
        const auto deviation = static_cast<double>(decoder.Varint());
        if (decoder.ok()) state->RestoreRuns(type, RunSketch(count, mean, deviation));
        break;
      }
      case kYoungKeys:
        RETURN_IF_ERROR(state->young().Apply(decoder.Bytes()));
        break;
      default:
        return absl::DataLossError("a delta has an unknown section; it was written by a newer version of Penstock");
    }
  }
  state->ClearChanges();
  if (!decoder.ok()) return absl::DataLossError("a delta is truncated");
  return absl::OkStatus();
}

}  // namespace penstock::broker
