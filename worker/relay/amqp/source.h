#ifndef PENSTOCK_WORKER_RELAY_AMQP_SOURCE_H_
#define PENSTOCK_WORKER_RELAY_AMQP_SOURCE_H_

#include "absl/status/status.h"
#include "worker/relay/amqp/config.h"

namespace penstock::relay::amqp {

// Consumes a RabbitMQ queue at least once. A message is acknowledged after its task is stored, or after the rejects
// queue has confirmed its copy. If the copy fails, the message stays unacknowledged and the others are relayed.
absl::Status RelayQueue(const SourceOptions& options, SourceContext& context);

}  // namespace penstock::relay::amqp

#endif  // PENSTOCK_WORKER_RELAY_AMQP_SOURCE_H_
