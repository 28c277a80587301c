#include "client/grpc_deletion.h"

#include "client/lookup/keys.h"
#include "common/random.h"

namespace penstock::grpc_deletion {
namespace {

using Stub = v1::TaskService::Stub;

DeleteTaskResult ToResult(const v1::DeleteTaskResponse& response) {
  DeleteTaskResult result{.deleted = response.deleted(), .related = ToCounts(response.related())};
  result.warnings.assign(response.warnings().begin(), response.warnings().end());
  return result;
}

absl::StatusOr<DeleteTaskResult> Preview(GrpcCalls& calls, const v1::DeleteTaskRequest& deletion) {
  v1::PreviewDeleteTaskRequest request;
  request.set_task_id(deletion.task_id());
  request.set_queue(deletion.queue());
  request.set_unique_key(deletion.unique_key());
  request.set_type(deletion.type());
  if (deletion.has_group()) request.set_group(deletion.group());
  ASSIGN_OR_RETURN(const auto response, calls.Ask(&Stub::PreviewDeleteTask, request));
  return ToResult(response.preview());
}

absl::StatusOr<DeleteTaskResult> Delete(GrpcCalls& calls, v1::DeleteTaskRequest request,
                                        const DeleteTaskOptions& options) {
  if (options.dry_run) return Preview(calls, request);
  request.set_request_id(RandomHexId());
  ASSIGN_OR_RETURN(const auto response, calls.Ask(&Stub::DeleteTask, request));
  return ToResult(response);
}

}  // namespace

absl::StatusOr<DeleteTaskResult> ById(GrpcCalls& calls, TaskId id, const DeleteTaskOptions& options) {
  v1::DeleteTaskRequest request;
  request.set_task_id(id.ToString());
  ASSIGN_OR_RETURN(DeleteTaskResult result, Delete(calls, request, options));
  result.deleted = 1;  // a retry reports 0
  return result;
}

absl::StatusOr<DeleteTaskResult> ByKey(GrpcCalls& calls, const std::string& queue, const std::string& unique_key,
                                       const DeleteTaskOptions& options) {
  RETURN_IF_ERROR(key_lookup::Validate(queue, unique_key));
  v1::DeleteTaskRequest request;
  RETURN_IF_ERROR(key_lookup::SetKey({queue, unique_key, options.type, options.group}, &request));
  return Delete(calls, request, options);
}

RelatedTaskCounts ToCounts(const v1::RelatedTasks& related) {
  return {related.deleted(), related.pending(), related.kept()};
}

}  // namespace penstock::grpc_deletion
