#include "client/grpc_workflows.h"

#include <utility>

#include "client/lookup/keys.h"
#include "client/workflow_spec.h"
#include "common/random.h"
#include "penstock/v1/workflow_service.grpc.pb.h"

namespace penstock::grpc_workflows {
namespace {

using Stub = v1::WorkflowService::Stub;

}  // namespace

absl::StatusOr<TaskId> Signal(GrpcCalls& calls, const std::variant<std::string, UniqueKeyHolder>& target,
                              const std::string& name, StepValue value, const std::string& request_id) {
  RETURN_IF_ERROR(RequireUtf8("name", name));
  RETURN_IF_ERROR(RequireUtf8("value.content_type", value.content_type));
  RETURN_IF_ERROR(RequireUtf8("request_id", request_id));
  v1::SignalTaskRequest request;
  if (const auto* holder = std::get_if<UniqueKeyHolder>(&target)) {
    RETURN_IF_ERROR(RequireUtf8("queue", holder->queue));
    RETURN_IF_ERROR(RequireUtf8("unique_key", holder->unique_key));
    RETURN_IF_ERROR(key_lookup::SetKey(*holder, &request));
  } else {
    request.set_task_id(std::get<std::string>(target));
  }
  request.set_name(name);
  request.mutable_value()->set_data(std::move(value.data));
  request.mutable_value()->set_content_type(std::move(value.content_type));
  request.set_request_id(request_id.empty() ? RandomHexId() : request_id);
  ASSIGN_OR_RETURN(const auto response, calls.Ask(&Stub::SignalTask, request));
  const std::optional<TaskId> recipient = TaskId::Parse(response.task_id());
  if (!recipient) return absl::InternalError("the broker returned no task id");
  return *recipient;
}

absl::StatusOr<WorkflowInfo> Get(GrpcCalls& calls, TaskId id) {
  ASSIGN_OR_RETURN(const auto response, calls.Ask(&Stub::GetWorkflow, id.ToString()));
  return ToWorkflowInfo(response);
}

absl::StatusOr<WorkflowInfo> GetWithValues(GrpcCalls& calls, TaskId id, const std::string& step) {
  RETURN_IF_ERROR(RequireUtf8("step", step));
  v1::GetWorkflowRequest request;
  request.set_task_id(id.ToString());
  request.set_include_values(true);
  request.set_step(step);
  ASSIGN_OR_RETURN(const auto response, calls.Ask(&Stub::GetWorkflow, request));
  return ToWorkflowInfo(response);
}

absl::Status Retry(GrpcCalls& calls, TaskId id, const std::string& from_step) {
  RETURN_IF_ERROR(RequireUtf8("from_step", from_step));
  v1::RetryWorkflowRequest request;
  request.set_task_id(id.ToString());
  request.set_from_step(from_step);
  return calls.Ask(&Stub::RetryWorkflow, request, GrpcCalls::IfAway::kGiveUp).status();
}

}  // namespace penstock::grpc_workflows
