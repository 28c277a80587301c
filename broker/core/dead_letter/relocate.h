#ifndef PENSTOCK_BROKER_CORE_DEAD_LETTER_RELOCATE_H_
#define PENSTOCK_BROKER_CORE_DEAD_LETTER_RELOCATE_H_

#include <string>

#include "broker/core/tasks/lifecycle.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::dead_letter {

// Workflows and their children stay in their queue: journals and parents refer to them, and wait for their end.
bool CanRelocate(const Lifecycle::StoredTask& task);

// Whether kSenderHeader comes from the SQS endpoint, and not from a native producer. Only that endpoint and Relocate
// set follows_retention, and Relocate removes an untrusted header. REQUIRES: task.block is not null.
bool HasTrustedSender(const Lifecycle::StoredTask& task);

struct Relocated {
  TaskTerms terms;
  std::string spec;
};
// The task as it will be in `target`: without its unique key, and with this life_timeout (0: none).
Relocated Relocate(const Lifecycle::StoredTask& task, v1::TaskSpec* spec, const QueueState& target, Span life_timeout);

}  // namespace penstock::broker::dead_letter

#endif  // PENSTOCK_BROKER_CORE_DEAD_LETTER_RELOCATE_H_
