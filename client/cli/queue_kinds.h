#ifndef PENSTOCK_CLIENT_CLI_QUEUE_KINDS_H_
#define PENSTOCK_CLIENT_CLI_QUEUE_KINDS_H_

// Text for dead-letter queues and SQS queues.

#include <string>

#include "client/cli/output.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::cli {

// "dead-letter queue", "SQS", or "" for an ordinary queue.
std::string QueueKindText(const v1::Queue& queue);

// Adds the sources of a dead-letter queue, and the settings of an SQS queue.
void AddQueueKindFacts(const v1::Queue& queue, Facts* facts);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_QUEUE_KINDS_H_
