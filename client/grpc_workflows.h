#ifndef PENSTOCK_CLIENT_GRPC_WORKFLOWS_H_
#define PENSTOCK_CLIENT_GRPC_WORKFLOWS_H_

// The workflow calls of the gRPC client. See Client for their contracts.

#include <string>

#include "client/grpc_calls.h"

namespace penstock::grpc_workflows {

// A string is a task's ID or uid.
absl::StatusOr<TaskId> Signal(GrpcCalls& calls, const std::variant<std::string, UniqueKeyHolder>& target,
                              const std::string& name, StepValue value, const std::string& request_id);
absl::StatusOr<WorkflowInfo> Get(GrpcCalls& calls, TaskId id);
absl::StatusOr<WorkflowInfo> GetWithValues(GrpcCalls& calls, TaskId id, const std::string& step);
absl::Status Retry(GrpcCalls& calls, TaskId id, const std::string& from_step);

}  // namespace penstock::grpc_workflows

#endif  // PENSTOCK_CLIENT_GRPC_WORKFLOWS_H_
