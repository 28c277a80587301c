#ifndef PENSTOCK_BROKER_API_TASKS_SEEN_TASK_H_
#define PENSTOCK_BROKER_API_TASKS_SEEN_TASK_H_

// Actions that apply only if a task is still what the user saw (penstock.v1.SeenTask).

#include <functional>
#include <string_view>
#include <type_traits>
#include <utility>

#include "broker/api/methods.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

bool HasChangedSince(const v1::SeenTask& seen, const v1::Task& task);

// Ends the call if the task has changed. Otherwise calls `run`, which also reports an unknown task. With `cancels`, a
// cancelled task counts as unchanged, so that a retried cancellation gets the same response as without `seen`.
// REQUIRES: `seen` is valid until the call ends.
void RunIfUnchanged(Api& api, std::string_view task_id, const v1::SeenTask& seen, bool cancels, Call& call,
                    std::function<void()> run);

// Wraps the row of a unary method whose request has the fields task_id and seen.
template <class Request>
Method CheckingSeen(Method method) {
  method.run = [run = std::move(method.run)](Api& api, const google::protobuf::Message& message,
                                             google::protobuf::Message* response, Call& call) {
    const auto& request = static_cast<const Request&>(message);
    if (!request.has_seen()) return run(api, message, response, call);
    RunIfUnchanged(api, request.task_id(), request.seen(), std::is_same_v<Request, v1::CancelTaskRequest>, call,
                   [run, &api, &message, response, &call] { run(api, message, response, call); });
  };
  return method;
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_SEEN_TASK_H_
