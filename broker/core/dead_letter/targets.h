#ifndef PENSTOCK_BROKER_CORE_DEAD_LETTER_TARGETS_H_
#define PENSTOCK_BROKER_CORE_DEAD_LETTER_TARGETS_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "broker/core/state/core_state.h"

namespace penstock::broker::dead_letter {

// If the command changes dead_letter_queue, the target must exist and must not lead back to the queue.
absl::Status CheckTarget(CoreState& state, const QueueCommand& command);
// FailedPrecondition if the queue is the dead-letter queue of another.
absl::Status CheckDeletable(const CoreState& state, std::string_view queue);
// The queues that dead-letter into `target`, sorted by name.
std::vector<std::string> SourcesOf(const CoreState& state, std::string_view target);

}  // namespace penstock::broker::dead_letter

#endif  // PENSTOCK_BROKER_CORE_DEAD_LETTER_TARGETS_H_
