#ifndef PENSTOCK_BROKER_CORE_FLOWS_SIGNAL_WITH_START_H_
#define PENSTOCK_BROKER_CORE_FLOWS_SIGNAL_WITH_START_H_

// An enqueue that carries a signal. If it is a duplicate, the key's holder stores the task with the signal. When the
// holder completes or dies without reading the signal, that task is enqueued. So each enqueue starts at most one task.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Whether each signal of the command fits into the task that will receive it.
absl::Status CheckEnqueuedSignals(Env& env, const EnqueueCommand& command);
// Gives the signals to the tasks in the reply.
absl::Status DeliverEnqueuedSignals(Env& env, const EnqueueCommand& command, EnqueueReply* reply);

// The task ends in `state`. Moves the unread signals that outlive it to JournalRecord.forwarded.
void SetAsideUnreadSignals(Env& env, Flow* flow, State state);
// Enqueues the task of the first such signal, and passes all of them to the holder of its key.
absl::Status ForwardSignals(Env& env, Flow* flow);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_SIGNAL_WITH_START_H_
