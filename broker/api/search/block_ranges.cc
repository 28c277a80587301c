#include "broker/api/search/block_ranges.h"

#include <algorithm>
#include <utility>

#include "broker/api/search/block_window.h"
#include "broker/storage/block_summary.h"
#include "common/status.h"

namespace penstock::broker::search {
namespace {

constexpr size_t kRangesMax = 16;
constexpr size_t kSummariesCostMax = 16'384;
// A scan pays off for this many blocks that are no larger on average.
constexpr size_t kScannedBlocksMin = 8;
constexpr uint64_t kScannedBlockBytesMax = 2 << 10;

// Adds the blocks from `found->first` down to the summary's first one.
void AddRanges(const BlockSummary& summary, BlockRanges* found) {
  if (summary.first >= found->first) return;
  if (summary.last() + 1 < found->first) found->ranges.push_back({summary.last() + 1, found->first - 1});
  BlockSummary::Blocks blocks;
  for (const auto& [queue, own] : summary.queues) blocks |= own;
  const bool scan = blocks.count() >= kScannedBlocksMin && summary.bytes <= summary.count * kScannedBlockBytesMax;
  const size_t earlier_ranges = found->ranges.size();
  for (uint64_t i = blocks.none() ? 0 : std::min(summary.count, found->first - summary.first); i-- > 0;) {
    if (!blocks[i]) continue;
    const uint64_t block = summary.first + i;
    if (found->ranges.size() > earlier_ranges && (scan || found->ranges.back().first == block + 1)) {
      found->ranges.back().first = block;
    } else {
      found->ranges.push_back({block, block, scan, /*may_be_empty=*/false});
    }
  }
  found->first = summary.first;
  found->reached = summary.create_time;
}

}  // namespace

absl::StatusOr<BlockRanges> FindBlockRanges(const TaskReader& reader, std::string_view open_summary, uint64_t last,
                                            absl::FunctionRef<bool(QueueId)> wanted) {
  BlockRanges found;
  found.first = last + 1;
  if (!open_summary.empty()) {
    ASSIGN_OR_RETURN(const BlockSummary open, BlockSummary::Parse(open_summary, wanted));
    AddRanges(open, &found);
  }
  bool complete = true;
  absl::Status status;
  const auto add = [&](std::string_view key, std::string_view value) {
    const auto body = OpenValue(key, value);
    const auto summary = body.ok() ? BlockSummary::Parse(*body, wanted) : body.status();
    if (summary.ok()) AddRanges(*summary, &found);
    status = SkipUnreadable(summary.status());
    found.cost += CostOfValue(8 * value.size());
    complete = found.first > last || (found.ranges.size() < kRangesMax && found.cost < kSummariesCostMax);
    return complete && status.ok();
  };
  const Keys& keys = reader.keys();
  RETURN_IF_ERROR(reader.store().ScanBackward(Family::kIndex, keys.First('b'),
                                              keys.Summary(BlockId(last + BlockSummary::kBlocksMax)), add));
  RETURN_IF_ERROR(status);
  if (complete && found.first > 0) found.ranges.push_back({0, std::exchange(found.first, 0) - 1});
  return found;
}

}  // namespace penstock::broker::search
