#ifndef PENSTOCK_BROKER_API_LOOKUP_TASK_TYPE_H_
#define PENSTOCK_BROKER_API_LOOKUP_TASK_TYPE_H_

// Requests that name a task by its id, and the type that it must have.

#include <functional>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "broker/api/methods.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::lookup {

// FailedPrecondition unless `type` is empty or the task's.
absl::Status CheckType(std::string_view type, const v1::Task& task);

// Ends the call if the task has another type, and otherwise calls `run`, which also reports an invalid or unknown id.
// REQUIRES: `type` is valid until the call ends.
void RunIfTypeMatches(Api& api, std::string_view task_id, std::string_view type, Call& call, std::function<void()> run);

// For the row of a unary method that does not read the task itself. Its request has the fields task_id and type.
template <class Request>
Method CheckingType(Method method) {
  method.run = [run = std::move(method.run)](Api& api, const google::protobuf::Message& message,
                                             google::protobuf::Message* response, Call& call) {
    const auto& request = static_cast<const Request&>(message);
    if (request.type().empty()) return run(api, message, response, call);
    RunIfTypeMatches(api, request.task_id(), request.type(), call,
                     [run, &api, &message, response, &call] { run(api, message, response, call); });
  };
  return method;
}

}  // namespace penstock::broker::lookup

#endif  // PENSTOCK_BROKER_API_LOOKUP_TASK_TYPE_H_
