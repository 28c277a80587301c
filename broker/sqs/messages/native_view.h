#ifndef PENSTOCK_BROKER_SQS_MESSAGES_NATIVE_VIEW_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_NATIVE_VIEW_H_

#include <string>

#include "broker/core/effects.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker::sqs {

// Fills Queue.sqs if the queue was created or configured through SQS. `base_url` is empty without an SQS port.
void ShowSettings(const std::string& base_url, const std::string& account, const QueueView& queue, v1::Queue* out);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_NATIVE_VIEW_H_
