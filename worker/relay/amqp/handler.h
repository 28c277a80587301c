#ifndef PENSTOCK_WORKER_RELAY_AMQP_HANDLER_H_
#define PENSTOCK_WORKER_RELAY_AMQP_HANDLER_H_

#include "worker/handler.h"
#include "worker/relay/amqp/config.h"

namespace penstock::relay::amqp {

// Publishes each task as a persistent message, and completes it when a queue has stored it. Connects on first use.
RawBatchHandler MakeHandler(const PublishOptions& options);

}  // namespace penstock::relay::amqp

#endif  // PENSTOCK_WORKER_RELAY_AMQP_HANDLER_H_
