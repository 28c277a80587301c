#ifndef PENSTOCK_BROKER_CORE_EVENTS_EVENT_QUEUE_H_
#define PENSTOCK_BROKER_CORE_EVENTS_EVENT_QUEUE_H_

#include <string>

#include "absl/status/status.h"
#include "broker/core/state/core_state.h"

namespace penstock::broker::events {

// `target` is the event queue after the command. A new one must be another existing queue.
absl::Status CheckTarget(CoreState& state, const QueueCommand& command, const std::string& target);

// Events are never rejected, so a full event queue applies back pressure to the producers of `origin` instead.
absl::Status CheckRoom(CoreState& state, QueueState* origin);

}  // namespace penstock::broker::events

#endif  // PENSTOCK_BROKER_CORE_EVENTS_EVENT_QUEUE_H_
