#ifndef PENSTOCK_BROKER_CORE_DEAD_LETTER_RELOCATE_H_
#define PENSTOCK_BROKER_CORE_DEAD_LETTER_RELOCATE_H_

#include <string>
#include <string_view>

#include "broker/core/tasks/lifecycle.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::dead_letter {

// Workflows and their children stay in their queue: journals and parents refer to them, and wait for their end.
bool CanRelocate(const Lifecycle::StoredTask& task);

// Whether kSenderHeader comes from the SQS endpoint, and not from a native producer. Only that endpoint and Relocate
// set follows_retention, and Relocate removes an untrusted header. REQUIRES: task.block is not null.
bool HasTrustedSender(const Lifecycle::StoredTask& task);

// REQUIRES: task.block is not null.
inline bool IsSqsMessage(const Lifecycle::StoredTask& task) {
  return task.block->extras(task.id.slot()).follows_retention;
}

// Whether the task is a dead letter that first failed in `queue`.
bool ReturnsToSource(const Lifecycle::StoredTask& task, const QueueState& queue);

// A replay of the same commands must write the same bytes, so this sorts maps.
std::string Serialize(const v1::TaskSpec& spec);

// Makes the former unique key in a relocated spec its key again.
void RestoreUniqueKey(std::string_view key, const TaskTerms& terms, v1::TaskSpec* spec);

struct Relocated {
  TaskTerms terms;
  std::string spec;
};
// The task as it will be in `target`: without its unique key, and with this life_timeout (0: none).
Relocated Relocate(const Lifecycle::StoredTask& task, v1::TaskSpec* spec, const QueueState& target, Span life_timeout);

}  // namespace penstock::broker::dead_letter

#endif  // PENSTOCK_BROKER_CORE_DEAD_LETTER_RELOCATE_H_
