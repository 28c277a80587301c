#include "broker/core/usage/limits.h"

#include <algorithm>

#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::usage {

absl::Status CheckRoom(CoreContext& context, QueueState* queue, uint64_t tasks, uint64_t spec_bytes) {
  const uint64_t limit = MaxStoredBytes(context, *queue);
  const uint64_t stored = queue->totals.stored();
  const uint64_t added = spec_bytes + tasks * kTaskOverheadBytes;
  if (limit == 0 || added == 0 || stored + added <= limit) return absl::OkStatus();
  queue->times.refused += std::max<uint64_t>(tasks, 1);
  if (added > limit) {
    return LimitReached("max_stored_bytes",
                        fmt::format("{} new bytes exceed the max_stored_bytes of queue {}, which is {}; enqueue a "
                                    "smaller batch, or raise the limit",
                                    added, queue->name, limit));
  }
  queue->recent.rejection_time = context.now.wall;
  queue->recent.rejected_bytes = added;
  return LimitReached("max_stored_bytes",
                      fmt::format("queue {} is full: {} stored and {} new bytes exceed its max_stored_bytes of {}; "
                                  "retry later, delete finished tasks, or raise the limit",
                                  queue->name, stored, added, limit),
                      absl::Seconds(1));
}

}  // namespace penstock::broker::usage
