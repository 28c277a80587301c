#ifndef PENSTOCK_BROKER_SQS_ACTIONS_QUEUE_COMMANDS_H_
#define PENSTOCK_BROKER_SQS_ACTIONS_QUEUE_COMMANDS_H_

// The core's queue commands, as actions use them. Callbacks usually run on the commit thread and must not block.

#include <functional>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/api/methods.h"
#include "broker/sqs/messages/errors.h"
#include "broker/sqs/messages/queue_attributes.h"
#include "broker/sqs/messages/tags.h"

namespace penstock::broker::sqs {

using QueueDone = std::function<void(const absl::StatusOr<QueueReply>& reply)>;
using QueueFound = std::function<void(const QueueReply& reply)>;

// Gives the core's NotFound the wording of SQS.
inline absl::Status FromCore(const absl::Status& status) {
  return absl::IsNotFound(status) ? QueueDoesNotExist() : status;
}

QueueCommand MakeQueueCommand(QueueVerb verb, std::string_view queue);
absl::StatusOr<QueueCommand> MakeCreateCommand(const ApiLimits& limits, std::string_view queue,
                                               const QueueAttributes& attributes, TagChanges tags);
// The core rejects the command with Aborted if the attributes have changed since `queue` was read.
absl::StatusOr<QueueCommand> MakeUpdateCommand(const QueueView& queue, const QueueAttributes& changes, Time now);

// If the command sets a dead-letter queue, first checks that the caller and the queue may use it.
void RunQueueCommand(Api& api, Call& call, QueueCommand command, QueueDone done);

// These two end the call if the queue cannot be read.
void WithQueue(Api& api, Call& call, std::string_view queue, QueueFound found);
// With sqs.auto_create, creates a missing queue for a producer, consumer or administrator.
void WithAutoCreatedQueue(Api& api, Call& call, const sqs_api::Context& context, std::string_view queue,
                          QueueFound found);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_ACTIONS_QUEUE_COMMANDS_H_
