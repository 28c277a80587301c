#ifndef PENSTOCK_BROKER_CORE_USAGE_LIMITS_H_
#define PENSTOCK_BROKER_CORE_USAGE_LIMITS_H_

// The queue settings max_stored_bytes and max_retention. For both, 0 means no limit.

#include <cstdint>

#include "absl/status/status.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::usage {

inline uint64_t MaxStoredBytes(const CoreContext& context, const QueueState& queue) {
  return queue.settings.max_stored_bytes != 0 ? queue.settings.max_stored_bytes : context.options.max_stored_bytes;
}

inline Span MaxRetention(const CoreContext& context, const QueueState& queue) {
  return queue.settings.max_retention != 0 ? queue.settings.max_retention : context.options.max_retention;
}

// ResourceExhausted if the queue has no room for this many tasks with `spec_bytes` in total.
absl::Status CheckRoom(CoreContext& context, QueueState* queue, uint64_t tasks, uint64_t spec_bytes);

// Returns the retention period that applies.
inline Span CapRetention(const CoreContext& context, const QueueState& queue, Span requested) {
  const Span limit = MaxRetention(context, queue);
  return limit == 0 || requested <= limit ? requested : limit;
}

}  // namespace penstock::broker::usage

#endif  // PENSTOCK_BROKER_CORE_USAGE_LIMITS_H_
