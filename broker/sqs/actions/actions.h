#ifndef PENSTOCK_BROKER_SQS_ACTIONS_ACTIONS_H_
#define PENSTOCK_BROKER_SQS_ACTIONS_ACTIONS_H_

// The SQS actions as method rows, with the messages of penstock/internal/v1/sqs.proto. They are not in Methods(), so
// the gRPC and web ports do not serve them. Run one with broker::Run (broker/api/access/guard.h), and convert a
// failure with ErrorOf (broker/sqs/messages/errors.h).

#include <string_view>

#include "absl/types/span.h"
#include "broker/api/methods.h"

namespace penstock::broker::sqs {

absl::Span<const Method> Actions();
// Takes a name such as "SendMessage". Returns null if there is no such action.
const Method* FindAction(std::string_view name);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_ACTIONS_ACTIONS_H_
