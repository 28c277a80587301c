#include "broker/core/answers/lane_position.h"

#include <algorithm>
#include <vector>

#include "broker/core/state/state_codec.h"

namespace penstock::broker {
namespace {

// Looked at, at most: blocks at either end of the lane, its stored segments (256 runs each), timers.
constexpr uint64_t kBlocksRead = 32;
constexpr int kSegmentsRead = 16;
constexpr int kTimersRead = 1'024;
constexpr uint32_t kWholeRun = UINT32_MAX;

uint64_t Scaled(uint64_t count, uint64_t part, uint64_t whole) {
  return whole == 0 ? 0
                    : static_cast<uint64_t>(static_cast<double>(count) * static_cast<double>(part) /
                                            static_cast<double>(whole));
}

// The lane's runs, in order; of stored segments that are not read nothing but how many they have, at `gap`.
struct Runs {
  std::vector<FreshRun> read;
  uint64_t gap = 0;
  uint64_t unread = 0;

  uint64_t size() const { return read.size() + unread; }
  bool is_read(uint64_t i) const { return i < gap || i >= gap + unread; }
  const FreshRun& at(uint64_t i) const { return read[i < gap ? i : i - unread]; }
  // The reverse of at(), of one that is read.
  uint64_t PlaceOf(uint64_t index) const { return index < gap ? index : index + unread; }
};

Runs ReadRuns(const CoreContext& context, const Lane& lane) {
  Runs all;
  const auto add = [&](const FreshRun& run) { all.read.push_back(run); };
  lane.runs.VisitFirst(add);
  uint64_t segment = lane.runs.segment_begin();
  for (int read = 0; segment < lane.runs.segment_end() && read < kSegmentsRead; ++segment, ++read) {
    const auto runs = ReadSegment(context.commit, context.keys, lane.id, segment, lane.key.fifo);
    if (!runs.ok()) break;
    std::for_each(runs->begin(), runs->end(), add);
  }
  all.gap = all.read.size();
  all.unread = (lane.runs.segment_end() - segment) * kSegmentRuns;
  lane.runs.VisitBack(add);
  return all;
}

// Tasks of a run that still wait, before the slot.
uint64_t CountRun(CoreContext& context, const FreshRun& run, uint32_t slot) {
  const BlockState* state = context.state.FindBlock(run.block);
  auto block = context.blocks.Load(run.block, state != nullptr && state->compacted);
  if (!block.ok()) return 0;
  const auto slots = (*block)->FreshSlots(run.entry);
  uint64_t count = 0;
  for (size_t position = run.position; position < slots.size() && slots[position] < slot; ++position) {
    if (state == nullptr || !state->is_gone(slots[position])) ++count;
  }
  return count;
}

// Tasks of the first `runs` runs.
CountEstimate CountFirst(CoreContext& context, const Lane& lane, const Runs& all, uint64_t runs) {
  CountEstimate before;
  uint64_t counted = 0;
  for (; counted < std::min(runs, kBlocksRead) && all.is_read(counted); ++counted)
    before.low += CountRun(context, all.at(counted), kWholeRun);
  before.expected = before.high = before.low;
  if (counted == runs) return before;
  uint64_t behind = 0, counted_behind = 0;
  for (uint64_t i = all.size(); i-- > runs && counted_behind < kBlocksRead && all.is_read(i); ++counted_behind) {
    behind += CountRun(context, all.at(i), kWholeRun);
  }
  const uint64_t waiting = lane.fresh_count - std::min(lane.fresh_count, behind);
  if (counted_behind == all.size() - runs) return {waiting, waiting, waiting};
  // What was not counted spreads over the runs that were not looked at.
  const uint64_t rest = waiting - std::min(waiting, before.low);
  before.high = waiting;
  before.expected = before.low + Scaled(rest, runs - counted, all.size() - counted - counted_behind);
  return before;
}

CountEstimate CountFresh(CoreContext& context, const Lane& lane, const Lifecycle::StoredTask& task, Time since,
                         bool is_fresh) {
  if (lane.fresh_count == 0) return {};
  const Runs all = ReadRuns(context, lane);
  if (!is_fresh) {
    // Runs that came before its time.
    auto goes_before = [&](const FreshRun& run) { return !Timers::GoesBefore(since, run.since); };
    const auto behind = std::partition_point(all.read.begin(), all.read.end(), goes_before);
    const auto index = static_cast<uint64_t>(behind - all.read.begin());
    if (index != all.gap || all.unread == 0) return CountFirst(context, lane, all, all.PlaceOf(index));
    CountEstimate before = CountFirst(context, lane, all, all.gap + all.unread / 2);
    before.high = lane.fresh_count;
    return before;
  }
  const uint32_t entry = task.block->entry_of(task.id.slot());
  auto is_own = [&](const FreshRun& run) { return run.block == task.block->id() && run.entry == entry; };
  const auto own = std::find_if(all.read.begin(), all.read.end(), is_own);
  if (own == all.read.end()) {
    // In a segment that was not read: numbers of blocks grow with time.
    const uint64_t begin = all.gap == 0 ? 0 : all.read[all.gap - 1].block.value();
    const uint64_t end = all.gap == all.read.size() ? context.state.next().block : all.read[all.gap].block.value();
    const uint64_t at = std::clamp(task.id.block(), begin, std::max(begin, end));
    CountEstimate before = CountFirst(context, lane, all, all.gap + Scaled(all.unread, at - begin, end - begin));
    before.high = lane.fresh_count - 1;
    before.expected = std::min(before.expected, before.high);
    return before;
  }
  const auto index = static_cast<uint64_t>(own - all.read.begin());
  CountEstimate before = CountFirst(context, lane, all, all.PlaceOf(index));
  const uint64_t in_run = CountRun(context, *own, task.id.slot());
  before.low += in_run;
  before.expected += in_run;
  before.high = std::min(before.high + in_run, lane.fresh_count - 1);
  return before;
}

}  // namespace

CountEstimate CountBefore(CoreContext& context, Timers& timers, Lane* lane, const Lifecycle::StoredTask& task,
                          Time since) {
  // A task that holds its key waits only for earlier holders.
  const std::vector<KeyHold> holds = lane->CopyHolds();
  uint64_t earlier = 0;
  for (const KeyHold& hold : holds) {
    if (hold.task == task.id) return {earlier, earlier, earlier};
    if (hold.due != kNever) ++earlier;
  }
  const bool is_fresh = !task.record && task.extras().run_time == 0;
  CountEstimate before = CountFresh(context, *lane, task, since, is_fresh);
  // A timer that is due goes before what came then or later.
  const TimerPosition end = is_fresh ? TimerPosition{since + 1, TaskId()} : TimerPosition{since, task.id};
  uint64_t timed = 0;
  const bool complete = timers.CountBefore(lane, end, kTimersRead, &timed);
  const uint64_t others = lane->timed_count() - std::min<uint64_t>(lane->timed_count(), is_fresh ? 0 : 1);
  before.low += timed;
  before.high += complete ? timed : others;
  before.expected += complete ? timed : (timed + others) / 2;
  // The holder's turn comes first, wherever its timer stands.
  for (const KeyHold& hold : holds) {
    if (hold.due == kNever || TimerPosition{hold.due, hold.task} < end) continue;
    ++before.low;
    ++before.expected;
    ++before.high;
  }
  return before;
}

}  // namespace penstock::broker
