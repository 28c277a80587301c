#ifndef PENSTOCK_BROKER_API_SEARCH_BLOCK_WINDOW_H_
#define PENSTOCK_BROKER_API_SEARCH_BLOCK_WINDOW_H_

// Task ids grow with the time of the enqueue, so the newest tasks are those of the highest blocks. A block's tasks may
// be in four places: leases, task records, the history, and the block itself. All four can be scanned by block.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/search/block_ranges.h"
#include "broker/api/tasks/task_reader.h"
#include "broker/core/effects.h"

namespace penstock::broker::search {

// The parts of the store that can hold a matching task.
struct Sources {
  bool records = false;
  bool history = false;
  bool blocks = false;
};

// What a task record says, enough to reject the task without reading it.
struct RecordSummary {
  TaskId task;
  State state;
  QueueId queue;
  LaneId lane;
  Time create_time = 0;
  TypeId type;
  bool fifo = false;
  uint64_t lane_name = 0;  // as in LaneKey
};

struct BlockParts {
  std::vector<const TaskSnapshot*> running;  // newest first
  std::vector<RecordSummary> records;
  std::string finishes;                             // AddressList::body
  const std::vector<uint64_t>* finished = nullptr;  // null: no task has been taken from the block
  std::shared_ptr<const TaskBlock> block;           // null: deleted, compacted, unread or not wanted
  bool unread = false;
};

// All blocks from `first` to the end of the requested range, newest first.
struct BlockWindow {
  uint64_t first = 0;
  std::map<uint64_t, BlockParts, std::greater<>> blocks = {};
  size_t cost = 0;
};

// The work of reading a stored value, in units of roughly 0.25 µs.
inline size_t CostOfValue(size_t bytes) { return 4 + bytes / 256; }

// Logs corruption and returns OK for it, so that one unreadable task does not hide the others. NotFound is OK, too.
absl::Status SkipUnreadable(const absl::Status& status);

// Scans each source for about `scan_cost`, but never splits a block. The result points into `core`.
absl::StatusOr<BlockWindow> ReadBlockWindow(const TaskReader& reader, const RecentBlocksReply& core,
                                            const BlockRange& range, Sources sources, size_t scan_cost);

}  // namespace penstock::broker::search

#endif  // PENSTOCK_BROKER_API_SEARCH_BLOCK_WINDOW_H_
