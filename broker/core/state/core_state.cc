#include "broker/core/state/core_state.h"

#include <algorithm>
#include <utility>

#include "broker/model/release.h"
#include "broker/storage/identifiers.h"
#include "common/coding.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

void SetBit(std::vector<uint64_t>& bits, uint32_t slot, uint32_t total) {
  if (bits.empty()) bits.resize((total + 63) / 64);
  bits[slot / 64] |= uint64_t{1} << slot % 64;
}

// Names hold no line ends.
std::string LabelledName(std::string_view name, std::string_view labels) {
  std::string both(name);
  both += '\n';
  both += labels;
  return both;
}

}  // namespace

// --- queues and types ---

QueueState* CoreState::FindQueue(std::string_view name) {
  auto found = queues_.find(name);
  return found == queues_.end() ? nullptr : found->second.get();
}

QueueState* CoreState::FindQueue(QueueId id) {
  if (last_queue_ != nullptr && last_queue_->id == id) return last_queue_;
  auto found = queues_by_id_.find(id);
  if (found == queues_by_id_.end()) return nullptr;
  return last_queue_ = found->second;
}

QueueState* CoreState::AddQueue(QueueId id, std::string name) {
  next_.queue = std::max(next_.queue, id.value() + 1);
  auto queue = std::make_unique<QueueState>();
  queue->id = id;
  queue->name = name;
  QueueState* added = queue.get();
  queues_by_id_[id] = added;
  queues_.emplace(std::move(name), std::move(queue));
  return added;
}

void CoreState::RemoveQueue(QueueState* queue) {
  for (quota::Account* account : queue->quotas) account->local_bytes -= queue->totals.bytes;
  if (last_queue_ == queue) last_queue_ = nullptr;
  std::erase(changes_.queues, queue);
  queues_by_id_.erase(queue->id);
  queues_.erase(queues_.find(queue->name));
}

void CoreState::SetBytes(QueueState* queue, uint64_t bytes) {
  queue->waiting_bytes = bytes;
  queue->bytes_noted = true;
  MarkDirty(queue);
}

TypeId CoreState::FindType(std::string_view name, std::string_view labels) const {
  auto found = labels.empty() ? types_.find(ToAbsl(name)) : types_.find(LabelledName(name, labels));
  return found == types_.end() ? TypeId() : found->second;
}

std::string_view CoreState::TypeName(TypeId id) const {
  auto found = type_names_.find(RegisteredType(id));
  return found == type_names_.end() ? std::string_view() : std::string_view(found->second.name);
}

std::string_view CoreState::TypeLabels(TypeId id) const {
  if (!labelled_types_) return {};
  auto found = type_names_.find(RegisteredType(id));
  return found == type_names_.end() ? std::string_view() : std::string_view(found->second.labels);
}

TypeId CoreState::FindBaseType(std::string_view name) const {
  auto found = base_types_.find(ToAbsl(name));
  return found == base_types_.end() ? TypeId() : found->second;
}

void CoreState::AddType(TypeId id, std::string name, std::string labels) {
  next_.type = std::max(next_.type, id.value() + 1);
  if (!labels.empty()) labelled_types_ = true;
  if (!releases::ReleaseOf(labels).empty()) ++pinned_types_;
  // A pinned type may pass to another release.
  if (const auto old = type_names_.find(id); old != type_names_.end()) {
    const TypeTexts& texts = old->second;
    if (!releases::ReleaseOf(texts.labels).empty()) --pinned_types_;
    types_.erase(texts.labels.empty() ? texts.name : LabelledName(texts.name, texts.labels));
  }
  types_[labels.empty() ? name : LabelledName(name, labels)] = id;
  auto [base, added] = base_types_.try_emplace(name, id);
  if (!added) base->second = std::min(base->second, id);
  type_names_[id] = {std::move(name), std::move(labels)};
}

void CoreState::AddRun(TypeId type, Span run_duration) {
  const RunSketch& sketch = run_sketches_.Add(type, run_duration);
  // At powers of two.
  if ((sketch.count() & (sketch.count() - 1)) == 0) changes_.run_sketches.push_back(type);
}

// --- lanes ---

Lane* CoreState::FindLane(const LaneKey& key) {
  auto found = lanes_by_key_.find(key);
  return found == lanes_by_key_.end() ? nullptr : *found;
}

Lane* CoreState::RestoreLane(LaneId id, const LaneKey& key, uint64_t group) {
  auto lane = std::make_unique<Lane>();
  lane->id = id;
  lane->key = key;
  lane->group = group;
  lane->queue = FindQueue(key.queue);
  // Mostly the newest: it goes to the end.
  if (lane->queue != nullptr) lane->queue->lanes.insert(lane->queue->lanes.end(), id);
  Lane* added = lane.get();
  if (const auto [known, is_new] = lanes_by_key_.insert(added); !is_new) {
    // While a delta is replayed, a predecessor may still be in place.
    lanes_by_key_.erase(known);
    lanes_by_key_.insert(added);
  }
  return lanes_.Add(std::move(lane));
}

Lane* CoreState::CreateLane(const LaneKey& key, uint64_t group) {
  Lane* lane = RestoreLane(LaneId(next_.lane++), key, group);
  MarkDirty(lane);
  return lane;
}

void CoreState::NoteChange(Lane* lane) {
  lane->change = static_cast<int32_t>(changes_.lanes.size());
  changes_.lanes.push_back({lane->id, lane->key, lane->group, {}});
}

void CoreState::RemoveLane(Lane* lane) {
  const LaneRuns& runs = lane->runs;
  if (runs.segment_deleted() < runs.segment_end()) {
    segment_garbage_.push_back({lane->id, runs.segment_deleted(), runs.segment_end()});
  }
  changes_.removed_lanes.push_back(lane->id);
  if (lane->queue != nullptr) lane->queue->lanes.erase(lane->id);
  // While a delta is replayed, a successor with the same key may be in place already.
  if (auto found = lanes_by_key_.find(lane->key); found != lanes_by_key_.end() && *found == lane)
    lanes_by_key_.erase(found);
  lanes_.Erase(lane->id);
}

void CoreState::NoteOperation(Lane* lane, RunOperation operation) {
  MarkDirty(lane);
  changes_.lanes[static_cast<size_t>(lane->change)].operations.push_back(static_cast<char>(operation));
}

void CoreState::AppendRun(Lane* lane, const FreshRun& run, uint32_t tasks) {
  NoteOperation(lane, RunOperation::kAppend);
  lane->runs.Append(run);
  lane->fresh_count += tasks;
  std::string& operations = changes_.lanes[static_cast<size_t>(lane->change)].operations;
  char bytes[4 * kVarintBytesMax];
  char* end = WriteVarint(WriteVarint(bytes, run.block.value()), ZigZag(run.since));
  end = WriteVarint(end, run.entry_and_count());
  if (lane->key.fifo) end = WriteVarint(end, run.kind);
  operations.append(bytes, static_cast<size_t>(end - bytes));
}

std::vector<FreshRun> CoreState::SpillBack(Lane* lane) {
  NoteOperation(lane, RunOperation::kSpill);
  return lane->runs.SpillBack();
}

void CoreState::PopRun(Lane* lane) {
  NoteOperation(lane, RunOperation::kPop);
  lane->runs.Pop();
}

void CoreState::LoadSegment(Lane* lane, const std::vector<FreshRun>& runs) {
  NoteOperation(lane, RunOperation::kLoadSegment);
  lane->runs.LoadSegment(runs);
}

void CoreState::SetFrontPosition(Lane* lane, uint16_t position) {
  MarkDirty(lane);
  lane->runs.front().position = position;
}

void CoreState::ChangeFresh(Lane* lane, int64_t change) {
  MarkDirty(lane);
  lane->fresh_count += static_cast<uint64_t>(change);
}

void CoreState::ChangeTimed(Lane* lane, int64_t count, int64_t due) {
  MarkDirty(lane);
  LaneTimers& timers = lane->MakeRest().timers;
  timers.count += static_cast<uint64_t>(count);
  timers.due += static_cast<uint64_t>(due);
}

void CoreState::SetDueCursor(Lane* lane, const TimerPosition& cursor) {
  MarkDirty(lane);
  lane->MakeRest().timers.cursor = cursor;
}

void CoreState::PutHold(Lane* lane, const KeyHold& hold) {
  MarkDirty(lane);
  lane->PutHold(hold);
}

void CoreState::RemoveHold(Lane* lane, TaskId task) {
  MarkDirty(lane);
  lane->RemoveHold(task);
}

// --- purged lanes ---

void CoreState::PurgeLane(Lane* lane) {
  PurgedLane purged{lane->id, lane->runs.segment_begin(), lane->runs.segment_end(), lane->timed_count(), lane->key.fifo,
                    {}};
  auto keep = [&](const FreshRun& run) { purged.runs.push_back(run); };
  lane->runs.VisitFirst(keep);
  lane->runs.VisitBack(keep);
  ++changes_.purged_lanes;
  purged_lanes_.push_back(std::move(purged));
  RemoveLane(lane);
}

void CoreState::PopPurgedRun() {
  PurgedLane& purged = purged_lanes_.back();
  purged.runs.pop_back();
  PutVarint(&changes_.purge_operations, purged.lane.value());
  changes_.purge_operations.push_back(static_cast<char>(RunOperation::kPop));
}

void CoreState::LoadPurgedSegment(std::vector<FreshRun> runs) {
  PurgedLane& purged = purged_lanes_.back();
  purged.runs = std::move(runs);
  ++purged.segment_begin;
  PutVarint(&changes_.purge_operations, purged.lane.value());
  changes_.purge_operations.push_back(static_cast<char>(RunOperation::kLoadSegment));
}

void CoreState::RemovePurgedLane() {
  PutVarint(&changes_.purge_operations, purged_lanes_.back().lane.value());
  changes_.purge_operations.push_back(0);
  purged_lanes_.pop_back();
}

// --- blocks ---

BlockState* CoreState::TouchBlock(BlockId id, uint32_t total) {
  if (BlockState* found = FindBlock(id)) return found;
  auto block = std::make_unique<BlockState>();
  block->id = id;
  block->total = total;
  block->alive = total;
  changes_.touched_blocks.emplace_back(id, total);
  return blocks_.Add(std::move(block));
}

void CoreState::ExpectEnd(TaskId task) {
  const BlockState* block = FindBlock(BlockId(task.block()));
  if (block == nullptr || task.slot() / 64 >= block->finished.size()) return;
  __builtin_prefetch(&block->finished[task.slot() / 64]);
  __builtin_prefetch(block->finishes.body().data() + block->finishes.body().size());
}

void CoreState::MarkGone(BlockState* block, uint32_t slot) {
  SetBit(block->gone, slot, block->total);
  changes_.gone.push_back(TaskId(partition_, block->id.value(), slot));
}

void CoreState::MarkCompacted(BlockState* block) {
  block->compacted = true;
  changes_.compacted_blocks.push_back(block->id);
}

void CoreState::RemoveBlock(BlockState* block) { blocks_.Erase(block->id); }

// --- leases ---

Lease* CoreState::FindLease(TaskId task) {
  if (last_lease_ == kNoLease || leases_[last_lease_].task != task) {
    const auto found = lease_index_.find(task);
    if (found == lease_index_.end()) return nullptr;
    last_lease_ = found->second;
  }
  return &leases_[last_lease_];
}

LeaseList& CoreState::LeasesOf(SessionNumber session) {
  if (last_list_ != nullptr && last_session_ == session) return *last_list_;
  std::unique_ptr<LeaseList>& list = lease_lists_[session];
  if (list == nullptr) list = std::make_unique<LeaseList>();
  last_session_ = session;
  last_list_ = list.get();
  return *list;
}

void CoreState::ForgetSession(SessionNumber session) {
  if (last_session_ == session) last_list_ = nullptr;
  lease_lists_.erase(session);
}

Lease* CoreState::AddLease(const Lease& lease) {
  if (free_leases_.empty()) {
    free_leases_.push_back(static_cast<uint32_t>(leases_.size()));
    leases_.emplace_back();
  }
  const uint32_t index = free_leases_.back();
  free_leases_.pop_back();
  leases_[index] = lease;
  lease_index_[lease.task] = index;
  LeaseList& list = LeasesOf(lease.session);
  leases_[index].previous = list.last;
  leases_[index].next = kNoLease;
  (list.last == kNoLease ? list.first : leases_[list.last].next) = index;
  list.last = index;
  ++list.count;
  if (lease.started) ++list.started;
  if (IsSuspect(lease.type)) [[unlikely]] {
    ++list.suspects;
    if (IsolationOf(lease.type) == Isolation::kAlone) ++list.alone;
    ++running_suspects_[lease.queue];
  }
  changes_.leased.push_back(index);
  return &leases_[index];
}

void CoreState::KeepIdentifiers(Lease* lease, std::string_view spec) {
  const std::string_view fields = AfterPlainFields(spec);
  if (fields.empty()) return;
  const auto index = static_cast<size_t>(lease - leases_.data());
  if (index >= lease_identifiers_.size()) lease_identifiers_.resize(index + 1);
  std::string& identifiers = lease_identifiers_[index];
  identifiers.clear();
  AppendIdentifiers(fields, &identifiers);
  lease->identifiers = identifiers;
}

uint32_t CoreState::RunningSuspects(QueueId queue) const {
  const auto found = running_suspects_.find(queue);
  return found == running_suspects_.end() ? 0 : found->second;
}

void CoreState::RemoveLease(uint32_t index) {
  Lease& lease = leases_[index];
  LeaseList& list = LeasesOf(lease.session);
  (lease.previous == kNoLease ? list.first : leases_[lease.previous].next) = lease.next;
  (lease.next == kNoLease ? list.last : leases_[lease.next].previous) = lease.previous;
  --list.count;
  if (lease.started) --list.started;
  if (IsSuspect(lease.type)) [[unlikely]] {
    --list.suspects;
    if (IsolationOf(lease.type) == Isolation::kAlone) --list.alone;
    if (--running_suspects_[lease.queue] == 0) running_suspects_.erase(lease.queue);
  }
  if (lease.pulled) [[unlikely]] {
    pull_leases_.Remove(lease);
  }
  if (lease.metered) [[unlikely]] {
    run_costs_.erase(lease.task);
  }
  lease_index_.erase(lease.task);
  if (lease.exceptional) records_.erase(lease.task);
  if (last_lease_ == index) last_lease_ = lease.next;  // outcomes mostly arrive in the order of delivery
  free_leases_.push_back(index);
}

void CoreState::ForEachLease(absl::FunctionRef<void(const Lease&)> visit) const {
  for (const auto& [session, list] : lease_lists_) {
    for (uint32_t index = list->first; index != kNoLease; index = leases_[index].next) visit(leases_[index]);
  }
}

void CoreState::StartEnding(Lease* lease, Time start_time) {
  if (!lease->started) ++LeasesOf(lease->session).started;
  lease->started = true;
  lease->start_time = start_time;
}

void CoreState::Start(Lease* lease, Time start_time) {
  StartEnding(lease, start_time);
  changes_.updated_leases.push_back(lease->task);
}

void CoreState::UndoStart(Lease* lease) {
  if (lease->started) --LeasesOf(lease->session).started;
  lease->started = false;
}

void CoreState::MakeExceptional(Lease* lease) {
  lease->exceptional = true;
  changes_.updated_leases.push_back(lease->task);
}

void CoreState::SetPullTerms(Lease* lease, const pull::LeaseTerms& terms) {
  pull_leases_.Set(*lease, terms);
  lease->pulled = true;
  changes_.pull_terms.push_back(lease->task);
}

void CoreState::SetRunCosts(Lease* lease, costs::RunCosts run) {
  run_costs_[lease->task] = std::move(run);
  lease->metered = true;
  changes_.run_costs.push_back(lease->task);
}

const costs::RunCosts* CoreState::FindRunCosts(TaskId task) const {
  const auto found = run_costs_.find(task);
  return found == run_costs_.end() ? nullptr : &found->second;
}

void CoreState::RequestCancel(Lease* lease) {
  lease->cancel_requested = true;
  changes_.updated_leases.push_back(lease->task);
}

void CoreState::End(TaskId task, const Ending& ending, BlockState* block, uint64_t sequence) {
  changes_.endings.emplace_back(task, ending);
  if (ending.lease_removed && FindLease(task) != nullptr) RemoveLease(last_lease_);
  if (block == nullptr) return;
  if (ending.slot_finished && !block->is_finished(task.slot())) {
    SetBit(block->finished, task.slot(), block->total);
    --block->alive;
  }
  if (ending.bucket != 0) block->finishes.Add({ending.bucket, sequence, ending.queue, ending.part}, task.slot());
}

// --- meters ---

const MeterTimes& CoreState::TimesOf(const MeterKey& key) const {
  static const MeterTimes none;
  auto found = meter_times_.find(key);
  return found == meter_times_.end() ? none : found->second;
}

void CoreState::SetTimes(const MeterKey& key, MeterTimes times) {
  if (times == MeterTimes()) {
    if (meter_times_.erase(key) == 0) return;
  } else {
    meter_times_[key] = std::move(times);
  }
  changes_.meters.insert(key);
}

void CoreState::PruneTimes(Time now) {
  for (int i = 0; i < 2 && !meter_times_.empty(); ++i) {
    auto next = meter_times_.upper_bound(prune_hand_);
    if (next == meter_times_.end()) next = meter_times_.begin();
    prune_hand_ = next->first;
    if (next->second.is_over(now)) SetTimes(prune_hand_, MeterTimes());
  }
}

void CoreState::Changes::Clear() {
  queues.clear();
  lanes.clear();
  removed_lanes.clear();
  touched_blocks.clear();
  gone.clear();
  compacted_blocks.clear();
  leased.clear();
  updated_leases.clear();
  pull_terms.clear();
  run_costs.clear();
  endings.clear();
  purge_operations.clear();
  purged_lanes = 0;
  meters.clear();
  run_sketches.clear();
  coverage = false;
}

bool CoreState::Changes::empty() const {
  return queues.empty() && lanes.empty() && removed_lanes.empty() && touched_blocks.empty() && gone.empty() &&
         compacted_blocks.empty() && leased.empty() && updated_leases.empty() && pull_terms.empty() &&
         endings.empty() && purge_operations.empty() && purged_lanes == 0 && meters.empty() && run_sketches.empty() &&
         run_costs.empty() && !coverage;
}

void CoreState::ClearChanges() {
  for (QueueState* queue : changes_.queues) queue->dirty = false;
  for (const auto& change : changes_.lanes) {
    if (Lane* lane = FindLane(change.lane)) lane->change = -1;
  }
  changes_.Clear();
  young_.ClearChanges();
}

}  // namespace penstock::broker
