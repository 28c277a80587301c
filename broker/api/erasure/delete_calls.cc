#include "broker/api/erasure/delete_calls.h"

#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "broker/api/admin/convert_queue.h"
#include "broker/api/calls.h"
#include "broker/api/erasure/convert.h"
#include "broker/api/fields.h"
#include "broker/api/lookup/task_key.h"
#include "broker/api/lookup/task_type.h"
#include "common/status.h"

namespace penstock::broker::erasure {
namespace {

template <class Message>
absl::StatusOr<EraseCommand> ToEraseCommand(const Message& request, const ApiLimits& limits) {
  EraseCommand command;
  if (request.queue().empty() && request.unique_key().empty()) {
    ASSIGN_OR_RETURN(command.task, CheckTaskId(FieldPath("task_id"), request.task_id()));
    return command;
  }
  if (!request.task_id().empty()) return BadField(FieldPath("task_id"), "set either task_id, or queue and unique_key");
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  RETURN_IF_ERROR(CheckSize(FieldPath("unique_key"), request.unique_key(), 1, limits.key));
  command.queue = request.queue();
  command.unique_key = request.unique_key();
  ASSIGN_OR_RETURN(command.scope, lookup::ToScopeFilter(request, limits));
  return command;
}

void PostErase(Api& api, EraseCommand command, v1::DeleteTaskResponse* response, Call& call) {
  command.queue_patterns = DeletableQueues(GrantOf(call.pass()));
  const auto on_reply = [response, &call](const Reply& reply) {
    if (const auto* erased = std::get_if<EraseReply>(&reply.value)) {
      response->set_deleted(erased->deleted);
      AddRelated(*erased, response->mutable_related());
      for (const Notice notice : erased->notices) response->add_warnings(WarningOf(notice));
    }
    call.End(reply.status);
  };
  Ask(api.context.door, api.context.tickets, std::move(command), kSmallCommandBytes, on_reply, call.Patience());
}

void DeleteTask(Api& api, const v1::DeleteTaskRequest& request, v1::DeleteTaskResponse* response, Call& call) {
  const ApiLimits& limits = api.context.limits;
  absl::StatusOr<EraseCommand> command = ToEraseCommand(request, limits);
  absl::Status valid = command.status();
  valid.Update(CheckSize(FieldPath("request_id"), request.request_id(), 0, limits.request_id));
  if (!valid.ok()) return call.End(valid);
  if (!request.request_id().empty()) command->request = HashId("d" + request.SerializeAsString()).high;
  PostErase(api, *std::move(command), response, call);
}

void PreviewDeleteTask(Api& api, const v1::PreviewDeleteTaskRequest& request, v1::PreviewDeleteTaskResponse* response,
                       Call& call) {
  absl::StatusOr<EraseCommand> command = ToEraseCommand(request, api.context.limits);
  if (!command.ok()) return call.End(command.status());
  command->dry_run = true;
  PostErase(api, *std::move(command), response->mutable_preview(), call);
}

constexpr auto kClaimTarget = [](const auto& request, Claim* claim) {
  const bool by_key = request.task_id().empty() && !request.queue().empty();
  by_key ? scope::kClaimQueue(request, claim) : scope::kClaimTask(request, claim);
};

}  // namespace

Method DeleteTaskMethod() {
  return lookup::CheckingType<v1::DeleteTaskRequest>(Unary<v1::DeleteTaskRequest, v1::DeleteTaskResponse>(
      kChanges, Right::kOperate, scope::Of<kClaimTarget>(), route::ByTask(), DeleteTask));
}

Method PreviewDeleteTaskMethod() {
  return lookup::CheckingType<v1::PreviewDeleteTaskRequest>(
      Unary<v1::PreviewDeleteTaskRequest, v1::PreviewDeleteTaskResponse>(kAsks, Right::kRead, scope::Of<kClaimTarget>(),
                                                                         route::ByTask(), PreviewDeleteTask));
}

void CheckQueueDeletion(Api& api, const QueueCommand& deletion, Call& call, std::function<void()> then) {
  if (absl::c_linear_search(deletion.related_queue_patterns, kAllQueues)) return then();
  EraseCommand check{
      .ticket = {}, .queue = deletion.queue, .queue_patterns = deletion.related_queue_patterns, .dry_run = true};
  const auto on_reply = [&call, then = std::move(then)](const Reply& reply) {
    // The deletion itself reports a missing queue.
    reply.status.ok() || absl::IsNotFound(reply.status) ? then() : call.End(reply.status);
  };
  Ask(api.context.door, api.context.tickets, std::move(check), kSmallCommandBytes, on_reply, call.Patience());
}

void DeleteQueue(Api& api, const v1::DeleteQueueRequest& request, v1::DeleteQueueResponse* /*response*/, Call& call) {
  absl::StatusOr<QueueCommand> command = ToCommand(request, api.context.limits);
  if (!command.ok()) return call.End(command.status());
  command->related_queue_patterns = DeletableQueues(GrantOf(call.pass()));
  CheckQueueDeletion(api, *command, call, [&api, &call, deletion = *command] {
    Ask(
        api.context.door, api.context.tickets, QueueCommand(deletion), kSmallCommandBytes,
        [&call](const Reply& reply) { call.End(reply.status); }, call.Patience());
  });
}

}  // namespace penstock::broker::erasure
