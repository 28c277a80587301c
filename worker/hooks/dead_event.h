#ifndef PENSTOCK_WORKER_HOOKS_DEAD_EVENT_H_
#define PENSTOCK_WORKER_HOOKS_DEAD_EVENT_H_

#include "worker/handler.h"
#include "worker/hooks/hooks.h"

namespace penstock::worker_hooks {

inline constexpr char kDeadEventType[] = "penstock.task.dead";

// Decodes the broker's CloudEvent for the hook.
RawHandler DeadEventHandler(DeadEventHook hook);

}  // namespace penstock::worker_hooks

#endif  // PENSTOCK_WORKER_HOOKS_DEAD_EVENT_H_
