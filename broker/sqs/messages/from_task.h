#ifndef PENSTOCK_BROKER_SQS_MESSAGES_FROM_TASK_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_FROM_TASK_H_

#include "absl/status/status.h"
#include "broker/core/effects.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {

// Converts a leased task to a message with the requested attributes. The task may come from a native producer, so none
// of its fields is assumed to be valid in SQS.
absl::Status FromTask(const sqs_api::ReceiveMessageRequest& request, const pull::LeasedTask& task,
                      sqs_api::Message* message);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_FROM_TASK_H_
