#ifndef PENSTOCK_BROKER_CORE_DECLARATIONS_DEAD_HOOK_H_
#define PENSTOCK_BROKER_CORE_DECLARATIONS_DEAD_HOOK_H_

#include "broker/core/state/core_context.h"

namespace penstock::broker::declarations {

// Tells a worker with a local hook for dead tasks about the queues in which nothing reports the other dead tasks.
void CheckDeadHook(CoreContext& context, const OpenSessionCommand& hello, SessionWelcome* welcome);

}  // namespace penstock::broker::declarations

#endif  // PENSTOCK_BROKER_CORE_DECLARATIONS_DEAD_HOOK_H_
