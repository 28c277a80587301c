// The calls of Client that take the uid of an outbox row.

#include <optional>
#include <string>
#include <utility>

#include "client/callback_scope.h"
#include "client/client.h"
#include "common/status.h"

namespace penstock {
namespace {

absl::StatusOr<TaskId> FindTaskOfUid(Client& client, const std::string& uid) {
  if (const std::optional<TaskId> id = TaskId::Parse(uid)) return *id;
  ASSIGN_OR_RETURN(const TaskInfo task, client.GetTask(uid));
  return task.id;
}

// A client without uids still accepts an ID as text.
absl::StatusOr<TaskId> RequireId(const std::string& uid) {
  if (const std::optional<TaskId> id = TaskId::Parse(uid)) return *id;
  return absl::UnimplementedError("this client cannot find a task by its outbox uid; use a TestBroker in tests");
}

}  // namespace

absl::StatusOr<TaskInfo> Client::WaitTask(const std::string& uid, absl::Duration timeout) {
  return WaitTaskByUid(uid, "", timeout);
}

absl::StatusOr<TaskInfo> Client::WaitTaskOfType(const std::string& uid, const std::string& type,
                                                absl::Duration timeout) {
  return WaitTaskByUid(uid, type, timeout);
}

void Client::WaitAsync(const std::string& uid, absl::Duration timeout, WaitCallback done) {
  WaitAsyncByUid(uid, timeout, std::move(done));
}

std::shared_ptr<void> Client::Watch(const std::string& uid, WatchCallback changed) {
  return WatchByUid(uid, std::move(changed));
}

absl::StatusOr<bool> Client::CancelTask(const std::string& uid, const std::string& reason) {
  return CancelTaskByUid(uid, reason, /*force=*/false);
}

absl::StatusOr<bool> Client::ForceCancelTask(const std::string& uid, const std::string& reason) {
  return CancelTaskByUid(uid, reason, /*force=*/true);
}

absl::Status Client::Stream(const std::string& uid, const TaskStreamCallback& visit, const TaskStreamOptions& options) {
  return StreamByUid(uid, visit, options);
}

absl::StatusOr<TaskInfo> Client::GetTask(const std::string& uid, bool include_payload) {
  return GetTaskByUid(uid, include_payload);
}

absl::StatusOr<TaskId> Client::RerunTask(const std::string& uid) { return RerunTaskByUid(uid); }

absl::StatusOr<TaskLog> Client::ListTaskLogLines(const std::string& uid, uint64_t after_position) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return ListTaskLogLines(id, after_position);
}

absl::StatusOr<TaskExplanation> Client::ExplainTask(const std::string& uid) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return ExplainTask(id);
}

absl::Status Client::RetryTask(const std::string& uid) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return RetryTask(id);
}

absl::StatusOr<ChangedTask> Client::UpdateTask(const std::string& uid, const TaskChange& change) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return UpdateTask(id, change);
}

absl::Status Client::DeleteTask(const std::string& uid) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return DeleteTask(id);
}

absl::StatusOr<DeleteTaskResult> Client::DeleteTaskById(const std::string& uid, const DeleteTaskOptions& options) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return DeleteTaskById(id, options);
}

absl::StatusOr<std::string> Client::ResultLink(const std::string& uid, absl::Duration lifetime) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return ResultLink(id, lifetime);
}

absl::StatusOr<std::string> Client::StreamLink(const std::string& uid, absl::Duration lifetime) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return StreamLink(id, lifetime);
}

absl::StatusOr<WorkflowInfo> Client::GetWorkflow(const std::string& uid) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return GetWorkflow(id);
}

absl::StatusOr<WorkflowInfo> Client::GetWorkflowWithValues(const std::string& uid, const std::string& step) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return GetWorkflowWithValues(id, step);
}

absl::Status Client::RetryWorkflow(const std::string& uid, const std::string& from_step) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskOfUid(*this, uid));
  return RetryWorkflow(id, from_step);
}

absl::StatusOr<TaskInfo> Client::WaitTaskByUid(const std::string& uid, const std::string& type,
                                               absl::Duration timeout) {
  ASSIGN_OR_RETURN(const TaskId id, RequireId(uid));
  return WaitTaskOfType(id, type, timeout);
}

void Client::WaitAsyncByUid(const std::string& uid, absl::Duration timeout, WaitCallback done) {
  const absl::StatusOr<TaskId> id = RequireId(uid);
  if (id.ok()) return WaitAsync(*id, timeout, std::move(done));
  const CallbackScope scope;
  done(id.status());
}

std::shared_ptr<void> Client::WatchByUid(const std::string& uid, WatchCallback changed) {
  const absl::StatusOr<TaskId> id = RequireId(uid);
  if (id.ok()) return Watch(*id, std::move(changed));
  changed(id.status());
  return nullptr;
}

absl::StatusOr<bool> Client::CancelTaskByUid(const std::string& uid, const std::string& reason, bool force) {
  ASSIGN_OR_RETURN(const TaskId id, RequireId(uid));
  return force ? ForceCancelTask(id, reason) : CancelTask(id, reason);
}

absl::StatusOr<TaskInfo> Client::GetTaskByUid(const std::string& uid, bool include_payload) {
  ASSIGN_OR_RETURN(const TaskId id, RequireId(uid));
  return GetTask(id, include_payload);
}

absl::Status Client::StreamByUid(const std::string& uid, const TaskStreamCallback& visit,
                                 const TaskStreamOptions& options) {
  ASSIGN_OR_RETURN(const TaskId id, RequireId(uid));
  return Stream(id, visit, options);
}

absl::StatusOr<TaskId> Client::RerunTaskByUid(const std::string& uid) {
  ASSIGN_OR_RETURN(const TaskId id, RequireId(uid));
  return RerunTask(id);
}

absl::StatusOr<TaskId> Client::SignalTaskByUid(const std::string& uid, const std::string& name, StepValue value,
                                               const std::string& request_id) {
  ASSIGN_OR_RETURN(const TaskId id, RequireId(uid));
  return SignalTask(SignalTarget(id), name, std::move(value), request_id);
}

}  // namespace penstock
