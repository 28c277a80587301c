#include "client/cli/permissions.h"

#include "client/cli/calls.h"
#include "common/access/policy.h"
#include "common/unavailable_result.h"
#include "penstock/v1/access_service.grpc.pb.h"

namespace penstock::cli {

absl::StatusOr<v1::Task> GetTaskWithPermittedPayload(CommandContext& context, const std::string& id) {
  v1::GetTaskRequest request;
  request.set_task_id(id);
  request.set_include_payload(true);
  absl::StatusOr<v1::GetTaskResponse> response = Call(context, &TaskStub::GetTask, request);
  if (absl::IsPermissionDenied(response.status())) response = Call(context, &TaskStub::GetTask, id);
  if (!response.ok()) return response.status();
  return std::move(*response->mutable_task());
}

absl::Status CheckResultReadable(const v1::Task& task) {
  if (IsUnavailableResult(task.result_content_type())) return UnavailableResultError(task.task_id());
  return task.withheld() ? absl::PermissionDeniedError("reading the result requires the read-payloads permission")
                         : absl::OkStatus();
}

absl::StatusOr<bool> MayReadPayloads(CommandContext& context, std::string_view queue) {
  ASSIGN_OR_RETURN(const auto caller, Call(context, &v1::AccessService::Stub::GetCaller, v1::GetCallerRequest()));
  for (const v1::AccessRule& granted : caller.rules()) {
    AccessRule rule;
    rule.queues.assign(granted.queues().begin(), granted.queues().end());
    for (const std::string& name : granted.rights()) {
      if (const std::optional<Right> right = ParseRight(name)) rule.rights.Add(*right);
    }
    if (rule.Allows(Right::kReadPayloads, queue)) return true;
  }
  return false;
}

}  // namespace penstock::cli
