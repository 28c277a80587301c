#ifndef PENSTOCK_WORKER_RELAY_AMQP_PROPERTIES_H_
#define PENSTOCK_WORKER_RELAY_AMQP_PROPERTIES_H_

#include <cstddef>
#include <string>

#include "absl/status/statusor.h"
#include "worker/relay/amqp/rabbitmq.h"
#include "worker/relay/messages/message.h"

namespace penstock::relay::amqp {

// Empty if there is none.
std::string MessageId(const amqp_basic_properties_t& properties);

// The application's headers, with values other than strings as JSON, followed by the standard properties.
// The error is the reason to reject the message.
absl::StatusOr<messages::Headers> ToHeaders(const amqp_basic_properties_t& properties);

// Whether the properties fit in a frame with this much payload.
bool FitsFrame(const amqp_basic_properties_t& properties, size_t payload_max);
// Removes the largest headers until the properties fit, and returns their number.
int ShrinkToFrame(amqp_basic_properties_t* properties, size_t payload_max);

// Disables what would make a republished copy expire, vanish in a restart, fail validation, or reach other queues.
void PrepareForRejectsQueue(amqp_basic_properties_t* properties);

}  // namespace penstock::relay::amqp

#endif  // PENSTOCK_WORKER_RELAY_AMQP_PROPERTIES_H_
