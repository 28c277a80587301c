#ifndef PENSTOCK_BROKER_CORE_DEAD_LETTER_SQS_RULES_H_
#define PENSTOCK_BROKER_CORE_DEAD_LETTER_SQS_RULES_H_

// Where failures follow the rules of SQS instead of the native ones: a message lasts for its retention period however
// it fails, and a redrive policy catches every failure of a consumer.

#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::dead_letter {

// Whether the task moves to `target` when it is rejected or quarantined, and not only after its last attempt.
bool RoutesRejection(const Lifecycle::StoredTask& task, const QueueState& source, const QueueState& target);
// Whether the task waits again although a pull lease has expired in its last attempt. `task`: null if unreadable.
bool HasUnlimitedReceives(Lifecycle& lifecycle, const Lifecycle::StoredTask* task, const QueueState& queue, bool sqs);
// When a task expires that arrives in a dead-letter queue with this retention period.
Time LifeEndInTarget(const Lifecycle::StoredTask& task, Span retention, Time arrival);
// The time before which a finished task must not be deleted, whatever dead_retention says; 0: none.
Time RetentionEnd(CoreState& state, const records::TaskRecord& record);

}  // namespace penstock::broker::dead_letter

#endif  // PENSTOCK_BROKER_CORE_DEAD_LETTER_SQS_RULES_H_
