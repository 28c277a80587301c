#ifndef PENSTOCK_CLIENT_LOOKUP_KEYS_H_
#define PENSTOCK_CLIENT_LOOKUP_KEYS_H_

// Lookup by unique key, shared by the library and the CLI.

#include <string>

#include "absl/status/statusor.h"
#include "client/proto_time.h"
#include "client/workflow.h"
#include "client/workflow_spec.h"
#include "common/status.h"
#include "penstock/v1/task_service.grpc.pb.h"

namespace penstock::key_lookup {

absl::Status Validate(const std::string& queue, const std::string& unique_key);

// Sets the fields by which a request selects a task by key.
template <class Request>
absl::Status SetKey(const UniqueKeyHolder& key, Request* request) {
  RETURN_IF_ERROR(RequireUtf8("type", key.type));
  RETURN_IF_ERROR(RequireUtf8("group", key.group.value_or("")));
  request->set_queue(key.queue);
  request->set_unique_key(key.unique_key);
  request->set_type(key.type);
  if (key.group) request->set_group(*key.group);
  return absl::OkStatus();
}

// Returns the id of the task with the key. `call(method, request)` makes one RPC.
template <class Call>
absl::StatusOr<std::string> Find(const UniqueKeyHolder& key, const Call& call) {
  RETURN_IF_ERROR(Validate(key.queue, key.unique_key));
  const auto find = [&](auto method, auto request) -> absl::StatusOr<std::string> {
    RETURN_IF_ERROR(SetKey(key, &request));
    ASSIGN_OR_RETURN(const auto response, call(method, request));
    return response.task().task_id();
  };
  absl::StatusOr<std::string> id = find(&v1::TaskService::Stub::GetTask, v1::GetTaskRequest());
  if (!absl::IsPermissionDenied(id.status())) return id;
  // A producer may wait for its own tasks without the read permission.
  v1::WaitTaskRequest wait;
  SetProto(absl::Milliseconds(1), wait.mutable_timeout());
  return find(&v1::TaskService::Stub::WaitTask, wait);
}

}  // namespace penstock::key_lookup

#endif  // PENSTOCK_CLIENT_LOOKUP_KEYS_H_
