#ifndef PENSTOCK_BROKER_CORE_RELEASES_COUNTS_H_
#define PENSTOCK_BROKER_CORE_RELEASES_COUNTS_H_

// The number of unfinished tasks that are pinned to each release: QueueState::pinned, and its records.

#include <string_view>

#include "absl/status/status.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::releases {

enum class Change { kAdd, kRemove };

// For a task that starts or ceases to be unfinished with this record. Does nothing unless it is pinned.
void Count(CoreContext& context, const records::TaskRecord& record, Change change);
// The queue is about to be deleted.
void DeleteCounts(CoreContext& context, const QueueState& queue);
// Takes one record of Keys::PinnedCount. REQUIRES: the queues have been restored.
absl::Status RestoreCount(std::string_view key, std::string_view value, CoreState* state);

}  // namespace penstock::broker::releases

#endif  // PENSTOCK_BROKER_CORE_RELEASES_COUNTS_H_
