#include "broker/core/answers/lane_position.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "broker/core/state/state_codec.h"

namespace penstock::broker {
namespace {

// Looked at, at most: blocks at one end of the lane and their bytes, its stored segments (256 runs each), timers.
constexpr uint64_t kBlocksRead = 32;
constexpr uint64_t kBytesRead = 256 << 10;
constexpr int kSegmentsRead = 16;
constexpr int kTimersRead = 1'024;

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

// What is known of the tasks in some runs.
struct RunTally {
  uint64_t certain = 0;
  uint64_t enqueued = 0;  // in the other runs with a count; some of them may have left out of turn
  uint64_t uncounted_runs = 0;
};

// A lane's runs, divided at a task.
class Division {
 public:
  Division(CoreContext& context, const Lane& lane, const Runs& all) : context_(context), lane_(lane), all_(all) {}

  // The first `runs` runs are before the task. With `own_slot`, the next one has it.
  CountEstimate CountBefore(uint64_t runs, std::optional<uint32_t> own_slot) {
    if (own_slot) {
      const auto [earlier, all] = ReadRun(all_.at(runs), *own_slot);
      before_.certain = earlier;
      behind_.certain = all - earlier;
    }
    const uint64_t next = runs + (own_slot ? 1 : 0);
    Add(0, runs, &before_);
    Add(next, all_.size(), &behind_);
    // Counts fall short only in long lanes, after an upgrade, or where tasks have left out of turn.
    if (const CountEstimate count = Estimate(); count.low != count.high) {
      runs <= all_.size() - next ? Verify(0, runs, &before_) : Verify(next, all_.size(), &behind_);
    }
    return Estimate();
  }

 private:
  void Add(uint64_t begin, uint64_t end, RunTally* tally) const {
    for (uint64_t i = begin; i < end; ++i) {
      if (!all_.is_read(i)) {
        const uint64_t unread = std::min(end, all_.gap + all_.unread) - i;
        tally->uncounted_runs += unread;
        i += unread - 1;
      } else if (all_.at(i).count == 0) {
        ++tally->uncounted_runs;
      } else {
        tally->enqueued += Enqueued(all_.at(i));
      }
    }
  }

  // Reads the blocks of a few runs.
  void Verify(uint64_t begin, uint64_t end, RunTally* tally) {
    if (end - begin > kBlocksRead) return;
    const uint64_t limit = context_.blocks.read_bytes() + kBytesRead;
    for (uint64_t i = begin; i < end && all_.is_read(i) && context_.blocks.read_bytes() < limit; ++i) {
      const FreshRun& run = all_.at(i);
      tally->certain += ReadRun(run, 0).second;
      run.count == 0 ? --tally->uncounted_runs : tally->enqueued -= Enqueued(run);
    }
  }

  CountEstimate Estimate() const {
    const uint64_t rest = lane_.fresh_count - std::min(lane_.fresh_count, before_.certain + behind_.certain);
    const auto most = [rest](const RunTally& tally) {
      return tally.uncounted_runs > 0 ? rest : std::min(rest, tally.enqueued);
    };
    const uint64_t enqueued = before_.enqueued + behind_.enqueued;
    const uint64_t expected = rest <= enqueued
                                  ? Scaled(rest, before_.enqueued, enqueued)
                                  : before_.enqueued + Scaled(rest - enqueued, before_.uncounted_runs,
                                                              before_.uncounted_runs + behind_.uncounted_runs);
    const uint64_t high = most(before_);
    const uint64_t low = std::min(high, rest - most(behind_));
    return {before_.certain + std::clamp(expected, low, high), before_.certain + low, before_.certain + high};
  }

  static uint64_t Enqueued(const FreshRun& run) { return run.count - std::min(run.count, run.position); }

  // How many tasks of the run still wait before the slot, and in all.
  std::pair<uint64_t, uint64_t> ReadRun(const FreshRun& run, uint32_t slot) {
    const BlockState* state = context_.state.FindBlock(run.block);
    const auto block = context_.blocks.Load(run.block, state != nullptr && state->compacted);
    if (!block.ok()) return {0, 0};  // all are finished, or their delivery reports the error
    const auto slots = (*block)->FreshSlots(run.entry);
    std::pair<uint64_t, uint64_t> counts(0, 0);
    for (size_t position = run.position; position < slots.size(); ++position) {
      if (state != nullptr && state->is_gone(slots[position])) continue;
      counts.first += slots[position] < slot ? 1 : 0;
      ++counts.second;
    }
    return counts;
  }

  CoreContext& context_;
  const Lane& lane_;
  const Runs& all_;
  RunTally before_;
  RunTally behind_;
};

CountEstimate CountFirst(CoreContext& context, const Lane& lane, const Runs& all, uint64_t runs) {
  return Division(context, lane, all).CountBefore(runs, std::nullopt);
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
  return Division(context, lane, all).CountBefore(all.PlaceOf(index), task.id.slot());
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
