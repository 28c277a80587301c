#ifndef PENSTOCK_WORKER_RELAY_AMQP_OWNERSHIP_H_
#define PENSTOCK_WORKER_RELAY_AMQP_OWNERSHIP_H_

#include <string>

#include "absl/status/status.h"
#include "worker/relay/amqp/connection.h"

namespace penstock::relay::amqp {

// Claims `queue` for `owner`, or confirms the claim. It is an empty durable queue with the owner in an argument, which
// RabbitMQ compares atomically in every declaration. ContestedError: the queue has another owner.
absl::Status ClaimQueue(Connection& connection, const std::string& queue, const std::string& owner);

// Locks `queue` until the connection ends, because quorum queues ignore a consumer's exclusive flag.
// AlreadyExists: another relay has the lock.
absl::Status LockQueue(Connection& connection, const std::string& queue);

}  // namespace penstock::relay::amqp

#endif  // PENSTOCK_WORKER_RELAY_AMQP_OWNERSHIP_H_
