#ifndef PENSTOCK_BROKER_API_SEARCH_BLOCK_RANGES_H_
#define PENSTOCK_BROKER_API_SEARCH_BLOCK_RANGES_H_

// Uses the block summaries to find the blocks that can have tasks of some queues.

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/api/tasks/task_reader.h"

namespace penstock::broker::search {

struct BlockRange {
  uint64_t first = 0;
  uint64_t last = 0;
  bool scan = true;          // false: its blocks are few or large, and are better read one by one
  bool may_be_empty = true;  // no summary covers it
};

struct BlockRanges {
  std::vector<BlockRange> ranges;  // newest first
  uint64_t first = 0;              // they are complete from this block on
  Time reached = kNever;           // no earlier block was created after this partition time
  size_t cost = 0;                 // as CostOfValue
};

// Reads a bounded amount, from block `last` backward. `open_summary` is that of RecentBlocksReply.
absl::StatusOr<BlockRanges> FindBlockRanges(const TaskReader& reader, std::string_view open_summary, uint64_t last,
                                            absl::FunctionRef<bool(QueueId)> wanted);

}  // namespace penstock::broker::search

#endif  // PENSTOCK_BROKER_API_SEARCH_BLOCK_RANGES_H_
