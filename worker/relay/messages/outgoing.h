#ifndef PENSTOCK_WORKER_RELAY_MESSAGES_OUTGOING_H_
#define PENSTOCK_WORKER_RELAY_MESSAGES_OUTGOING_H_

// What the handlers that publish tasks have in common.

#include <string>
#include <vector>

#include "worker/handler.h"
#include "worker/relay/messages/message.h"
#include "worker/task_context.h"

namespace penstock::relay::messages {

// The same in every attempt. It includes the creation time, because task ids repeat across installations.
std::string MessageIdOf(const TaskContext& task);

// The task's identity, its trace context, and those of its headers that `listed` names.
Headers OutgoingHeaders(const TaskContext& task, const std::vector<std::string>& listed);

// Rejects the tasks that have input files, which a message cannot carry, and passes the others to `publish`.
RawBatchHandler RejectingFiles(std::string carrier, RawBatchHandler publish);

}  // namespace penstock::relay::messages

#endif  // PENSTOCK_WORKER_RELAY_MESSAGES_OUTGOING_H_
