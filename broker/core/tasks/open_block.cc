#include "broker/core/tasks/open_block.h"

#include <algorithm>
#include <memory>
#include <string>

#include "broker/core/lookup/key_index.h"
#include "broker/core/state/state_codec.h"
#include "broker/core/usage/sizes.h"
#include "broker/storage/block_outline.h"
#include "broker/storage/identifiers.h"

namespace penstock::broker {

TaskId OpenBlock::Add(const NewTask& task, const Place& place) {
  if (builder_.full() || builder_.bytes() + task.spec.size() > context_.options.block_bytes) Close();
  const uint32_t entry = EntryFor(place, task.priority);
  Time run_time = 0;
  uint32_t slot = 0;
  if (task.is_plain()) {
    slot = builder_.AddPlain(entry, task.spec);
  } else {
    const NewTask settled = Settle(task, *place.queue);
    run_time = settled.run_time;
    slot = builder_.Add(entry, settled, context_.now.wall);
  }
  context_.state.AddStoredBytes(place.queue, usage::SlotBytes(task.spec.size()));
  Lane* lane = entries_[entry].lane;
  if (run_time == 0) {
    ++entries_[entry].fresh;
  } else if (!timed_.empty() && timed_.back().lane == lane && timed_.back().due == run_time &&
             timed_.back().slot + timed_.back().count == slot) {
    ++timed_.back().count;
  } else {
    timed_.push_back({lane, run_time, slot, 1});
  }
  const TaskId id(context_.state.partition(), context_.state.next().block, slot);
  if (MayHaveIdentifiers(task.spec)) lookup::IndexNewTask(context_, id, place.queue->id, task);
  return id;
}

NewTask OpenBlock::Settle(const NewTask& task, const QueueState& queue) {
  NewTask settled = task;
  const Time now = context_.now.wall;
  if (task.delay > 0) settled.run_time = now + task.delay;
  if (settled.run_time <= now) settled.run_time = 0;
  const Time first_due = std::max(settled.run_time, now);
  if (task.start_within > 0) settled.expire_time = first_due + task.start_within;
  if (!task.retry.empty()) settled.retry = RetryPolicyChange::To(task.retry.On(queue.settings.retry_policy));
  earliest_expiry_ = std::min(earliest_expiry_, settled.expire_time);
  if (task.life_timeout > 0) earliest_expiry_ = std::min(earliest_expiry_, first_due + task.life_timeout);
  return settled;
}

uint32_t OpenBlock::EntryFor(const Place& place, uint8_t priority) {
  const LaneKey& key = place.lane;
  const uint32_t kind = FreshRun::Kind(place.type, priority);
  if (last_entry_ < entries_.size() && entries_[last_entry_].lane->key == key && entries_[last_entry_].kind == kind) {
    return last_entry_;
  }
  Lane* lane = lifecycle_.LaneFor(key, place.group);
  auto [found, added] = entry_of_.try_emplace(lane->id, 0);
  // In a FIFO key's lane another type or priority begins another entry: their order is that of the tasks.
  if (added || (key.fifo && entries_[found->second].kind != kind)) {
    found->second = builder_.AddEntry({lane->id, key.queue, place.type, priority, key.fifo, key.name, lane->group});
    entries_.push_back({lane, kind});
  }
  return last_entry_ = found->second;
}

void OpenBlock::Close() {
  if (builder_.empty()) return;
  const BlockId id(context_.state.next().block++);
  const Time now = context_.now.wall;
  std::shared_ptr<const TaskBlock> block = builder_.Finish(id, now);
  const std::string key = context_.keys.Block(id);
  context_.commit.Put(Family::kBlocks, key, SealValue(key, block->body()));
  if (const std::string outline = EncodeOutline(*block); !outline.empty()) {
    context_.PutBody(Family::kIndex, context_.keys.Outline(id), outline);
  }
  context_.summaries.Add(*block);
  context_.blocks.Insert(block);
  for (uint32_t i = 0; i < entries_.size(); ++i) {
    const auto& [lane, kind, fresh] = entries_[i];
    lane->queue->entering = 0;
    if (fresh == 0) continue;
    const FreshRun run{id, now, static_cast<uint16_t>(i), 0, lane->key.fifo ? kind : 0, static_cast<uint16_t>(fresh)};
    context_.state.AppendRun(lane, run, fresh);
    context_.state.Count(lane->queue, Counter::kAvailable, fresh);
    if (lane->runs.ShouldSpill()) {
      const std::string segment_key = context_.keys.Segment(lane->id, lane->runs.segment_end());
      context_.PutBody(Family::kIndex, segment_key, EncodeRuns(context_.state.SpillBack(lane), lane->key.fifo));
    }
  }
  for (const TimedRun& run : timed_) {
    timers_.Add(run.lane, run.due, TaskId(context_.state.partition(), id.value(), run.slot), run.count,
                TimerKind::kScheduled);
  }
  if (earliest_expiry_ != kNever) {
    context_.commit.Put(Family::kIndex, context_.keys.Expiry(earliest_expiry_, id), "");
    context_.expiry_added = std::min(context_.expiry_added, earliest_expiry_);
  }
  entries_.clear();
  entry_of_.clear();
  timed_.clear();
  earliest_expiry_ = kNever;
}

}  // namespace penstock::broker
