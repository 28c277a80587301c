#ifndef PENSTOCK_WORKER_UNKNOWN_FIELDS_H_
#define PENSTOCK_WORKER_UNKNOWN_FIELDS_H_

#include <string>

#include "worker/task_context.h"

namespace google::protobuf {
class Message;
}

namespace penstock {

// What happens if a payload has fields that the handler's message or struct lacks.
enum class UnknownFields { kWarn, kIgnore, kReject };

namespace internal {

// Returns why the task is rejected, or an empty string. `skipped_json` describes what the JSON parser skipped.
std::string CheckUnknownFields(const TaskContext& context, const google::protobuf::Message& request,
                               UnknownFields policy, const std::string& skipped_json);
// Warns about the named fields, or returns why the task is rejected.
std::string ReportUnknownFields(const TaskContext& context, UnknownFields policy, const std::string& names);

}  // namespace internal
}  // namespace penstock

#endif  // PENSTOCK_WORKER_UNKNOWN_FIELDS_H_
