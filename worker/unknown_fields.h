#ifndef PENSTOCK_WORKER_UNKNOWN_FIELDS_H_
#define PENSTOCK_WORKER_UNKNOWN_FIELDS_H_

#include <string>

#include "worker/task_context.h"

namespace google::protobuf {
class Message;
}

namespace penstock {

// What happens if a Protobuf payload has fields that the handler's message type lacks.
enum class UnknownFields { kWarn, kIgnore, kReject };

namespace internal {

// Returns why the task is rejected, or an empty string.
std::string CheckUnknownFields(const TaskContext& context, const google::protobuf::Message& request,
                               UnknownFields policy);

}  // namespace internal
}  // namespace penstock

#endif  // PENSTOCK_WORKER_UNKNOWN_FIELDS_H_
