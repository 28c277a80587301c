#include "broker/core/usage/limits.h"

#include <algorithm>

#include "broker/core/warnings/warnings.h"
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
  warnings::Raise(context, *queue, "stored-bytes-limit", "", [] {
    return "tasks were rejected because the queue reached max_stored_bytes, which includes finished tasks; delete "
           "tasks, shorten their retention, or raise the limit";
  });
  return LimitReached("max_stored_bytes",
                      fmt::format("queue {} is full: {} stored and {} new bytes exceed its max_stored_bytes of {}; "
                                  "retry later, delete finished tasks, or raise the limit",
                                  queue->name, stored, added, limit),
                      absl::Seconds(1));
}

void ReviewLimits(CoreContext& context, const QueueState& queue, const QueueSettings& before) {
  const QueueSettings& settings = queue.settings;
  if (settings.max_stored_bytes != before.max_stored_bytes) warnings::Clear(context, queue, "stored-bytes-limit", "");
}

}  // namespace penstock::broker::usage
