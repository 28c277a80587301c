// Finds the tasks that the old state still names, but whose blocks are lost.

#include "broker/core/recovery/rebuilder.h"
#include "broker/core/state/lane_head.h"
#include "broker/core/state/state_codec.h"
#include "broker/storage/envelope.h"
#include "common/coding.h"
#include "common/status.h"

namespace penstock::broker::recovery {

bool Rebuilder::IsKnown(TaskId task) {
  const BlockId block(task.block());
  return blocks_.contains(block) || IsFinished(task) || done_.contains(task) ||
         known_.commit.Get(Family::kTasks, keys_.TaskRecord(task)).ok() ||
         from_.Get(Family::kIndex, keys_.Finishes(block)).ok();
}

// A lane may still name blocks of which every task left out of turn: such a one is gone rightly. So it counts how
// many tasks the lane should have.
absl::Status Rebuilder::FindLostOf(const Lane& lane) {
  std::vector<FreshRun> runs;
  const auto add = [&](const FreshRun& run) { runs.push_back(run); };
  lane.runs.VisitFirst(add);
  for (uint64_t segment = lane.runs.segment_begin(); segment < lane.runs.segment_end(); ++segment) {
    const auto stored = ReadSegment(from_, keys_, lane.id, segment, lane.key.fifo);
    if (stored.ok()) runs.insert(runs.end(), stored->begin(), stored->end());
    // Otherwise its blocks were found where they are stored.
  }
  lane.runs.VisitBack(add);
  std::vector<BlockId> missing;
  uint64_t found = 0;
  for (const FreshRun& run : runs) {
    const BlockState* state = known_.state.FindBlock(run.block);
    const auto stored = blocks_.find(run.block);
    if (stored == blocks_.end()) {
      if (state == nullptr) missing.push_back(run.block);  // otherwise its tasks are named one by one
      continue;
    }
    ASSIGN_OR_RETURN(const auto block, known_.blocks.Load(run.block, stored->second));
    const auto slots = block->FreshSlots(run.entry);
    for (size_t i = run.position; i < slots.size(); ++i) found += state == nullptr || !state->is_gone(slots[i]);
  }
  if (found >= lane.fresh_count) return absl::OkStatus();
  for (const BlockId block : missing) {
    Lost(TaskId(keys_.partition(), block.value(), 0), "a lost block", /*whole_block=*/true);
  }
  return absl::OkStatus();
}

// Whoever still names tasks of blocks that are not there any more.
absl::Status Rebuilder::FindLost() {
  const auto look = [this](TaskId task, std::string_view why = "its block is lost") {
    if (!IsKnown(task)) Lost(task, why);
  };
  for (const auto& [id, state] : known_.state.blocks()) {
    for (uint32_t slot = 0; slot < state->total; ++slot) look(TaskId(keys_.partition(), id.value(), slot));
  }
  known_.state.ForEachLease([&](const Lease& lease) { look(lease.task, "its block is lost; it was running"); });
  for (const auto& [id, lane] : known_.state.lanes()) RETURN_IF_ERROR(FindLostOf(*lane));
  // With the old state they are finished and forgotten, or named.
  if (!report_.state_known) std::for_each(deduplication_.enqueued().begin(), deduplication_.enqueued().end(), look);
  return copier_.EachOf(Family::kIndex, 'T', [&](std::string_view key, std::string_view value) {
    const LaneId lane(Decoder(key.substr(2)).Big32());
    TimerRun run;
    const auto body = OpenValue(key, value);
    if (!body.ok() || !DecodeTimer(*body, &run.count, &run.kind)) return absl::OkStatus();
    for (uint32_t i = 0; i < run.count; ++i) {
      const TaskId task(ParseTimerKey(key).task.value() + i);
      if (!WasPurged(task, lane)) look(task);
    }
    return absl::OkStatus();
  });
}

}  // namespace penstock::broker::recovery
