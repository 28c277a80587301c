#ifndef PENSTOCK_BROKER_API_LOOKUP_TASK_KEY_H_
#define PENSTOCK_BROKER_API_LOOKUP_TASK_KEY_H_

// Requests that name a task by queue and unique key. The guard replaces the key with the task's id, so permissions,
// the audit log and the handler treat them like requests by id.

#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/api/methods.h"
#include "broker/model/key_scope.h"

namespace penstock::broker {

// Views of a request.
struct TaskKey {
  std::string_view queue;
  std::string_view unique_key;
  std::string_view task_id;  // invalid unless empty
  std::string_view request_id = {};
  std::string_view type = {};
  std::optional<std::string_view> group = {};
};

namespace lookup {

absl::StatusOr<ScopeFilter> ToScopeFilter(std::string_view type, std::optional<std::string_view> group,
                                          const ApiLimits& limits);
template <class Request>
absl::StatusOr<ScopeFilter> ToScopeFilter(const Request& request, const ApiLimits& limits) {
  const auto group = request.has_group() ? std::optional<std::string_view>(request.group()) : std::nullopt;
  return ToScopeFilter(request.type(), group, limits);
}

// For the row of a method whose request has the fields task_id, queue, unique_key, type and group.
template <class Request>
Method ByIdOrKey(Method method) {
  method.task_key = [](const google::protobuf::Message& message, TaskKey* key) {
    const auto& request = static_cast<const Request&>(message);
    *key = {request.queue(), request.unique_key(), request.task_id()};
    key->type = request.type();
    if (request.has_group()) key->group = request.group();
    if constexpr (requires { request.request_id(); }) key->request_id = request.request_id();
    return !key->unique_key.empty() || !key->queue.empty();
  };
  return method;
}

inline std::optional<TaskKey> KeyOf(const Method& method, const google::protobuf::Message& request) {
  if (method.task_key == nullptr) return std::nullopt;
  TaskKey key;
  return method.task_key(request, &key) ? std::optional(key) : std::nullopt;
}

// Calls `done` once, from any thread, with a copy of the request that has the task's id in place of the key.
using Resolved = std::function<void(absl::StatusOr<std::shared_ptr<const google::protobuf::Message>>)>;
void ResolveRequest(ApiContext& context, const google::protobuf::Message& request, const TaskKey& key, Resolved done);

}  // namespace lookup
}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_LOOKUP_TASK_KEY_H_
