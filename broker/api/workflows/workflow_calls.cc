// WorkflowService.

#include <memory>
#include <string>
#include <utility>

#include "broker/api/access/guard.h"
#include "broker/api/calls.h"
#include "broker/api/lookup/task_type.h"
#include "broker/api/own_call.h"
#include "broker/api/workflows/callback_urls.h"
#include "broker/api/workflows/commands.h"
#include "broker/api/workflows/enqueued_signals.h"
#include "broker/api/workflows/lint.h"
#include "broker/api/workflows/permissions.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

template <class CommandType>
void Submit(Api& api, absl::StatusOr<CommandType> command, size_t request_bytes, google::protobuf::Message* response,
            Call& call) {
  if (!command.ok()) return call.End(command.status());
  const auto respond = [&api, response, &call](const Reply& reply) {
    const auto* value = std::get_if<WorkflowReply>(&reply.value);
    if (reply.status.ok() && (value == nullptr || !response->ParseFromString(value->response))) {
      return call.End(absl::InternalError("internal error: unexpected response from the broker core"));
    }
    if (value != nullptr) {
      for (const StartedCooldown& cooldown : value->cooldowns) {
        AuditCooldown(api, call.caller(), call.pass().get(), cooldown);
      }
    }
    // The guard audits every signal from the dashboard.
    if (value == nullptr || value->changes.empty() || call.caller().dashboard) return call.End(reply.status);
    AuditChanges(api, call.caller(), call.pass().get(), value->changes, [&call] { call.End(absl::OkStatus()); });
  };
  Ask(api.context.door, api.context.tickets, *std::move(command), kSmallCommandBytes + request_bytes, respond,
      call.Patience());
}

template <class Request, class Response>
Method WorkflowRow(bool changes, Right right, auto scope) {
  return Row<Request, Response>(changes, right, scope, route::ByTask(),
                                [](Api& api, const Request& request, Response* response, Call& call) {
                                  Submit(api, workflows::ToCommand(request, api.context.limits), 0, response, call);
                                });
}

absl::Status CheckWorkflowToEnqueue(const v1::TaskSpec& task, const ApiLimits& limits, Time now) {
  const FieldPath at("task");
  if (!task.has_workflow()) return BadField(FieldPath(at, "workflow"), "is required");
  v1::TaskSpec without_signal = task;
  without_signal.clear_signal();
  ASSIGN_OR_RETURN(Sized<EnqueueCommand> sized, ToTasks(at, without_signal, limits, now));
  const v1::TaskSpec* const specs = &task;
  RETURN_IF_ERROR(workflows::ExtractSignals(at, /*is_list=*/false, &specs, limits, &sized));
  return workflows::LintDefinition(at, task);
}

void ValidateWorkflow(Api& api, const v1::ValidateWorkflowRequest& request, v1::ValidateWorkflowResponse*, Call& call) {
  call.End(CheckWorkflowToEnqueue(request.task(), api.context.limits, api.context.WallNow()));
}

void SignalTask(Api& api, const v1::SignalTaskRequest& request, v1::SignalTaskResponse* response, Call& call) {
  const std::shared_ptr<const std::string> sender = PrincipalOf(call.pass());
  Submit(api, workflows::ToCommand(request, api.context.limits, sender == nullptr ? "" : *sender),
         request.ByteSizeLong(), response, call);
}

void ApplyStep(Api& api, const v1::ApplyStepRequest& request, v1::ApplyStepResponse* response, Call& call) {
  const size_t bytes = request.ByteSizeLong() + request.map().tasks_size() * sizeof(v1::TaskSpec);
  if (const absl::Status lint = workflows::LintChildren(request); !lint.ok()) return call.End(lint);
  // A fan-out is new load, so overload and low disk space hold it back like an enqueue.
  if (!request.map().tasks().empty()) {
    const absl::Status admitted = api.context.door.MayEnqueue(bytes, call.Patience());
    if (!admitted.ok()) return call.End(admitted);
  }
  Submit(api, workflows::ToCommand(request, api.context.limits, api.context.WallNow()), bytes, response, call);
}

void OpenCallback(Api& api, const v1::OpenCallbackRequest& request, v1::OpenCallbackResponse* response, Call& call) {
  absl::StatusOr<OpenCallbackCommand> command = workflows::ToCommand(request, api.context.limits);
  if (!command.ok()) return call.End(command.status());
  const std::string web_url = api.facts.Read().web_url();
  if (web_url.empty()) {
    return call.End(absl::FailedPreconditionError("callbacks need the broker's web port; set web.address"));
  }
  const auto add_url = [&api, task = command->task, web_url, response, &call](const absl::Status& status) {
    if (!status.ok()) return call.End(status);
    response->set_url(web_url + std::string(workflows::kCallbacksPath) +
                      workflows::CallbackToken(api.signing_key, task, response->callback_id()));
    api.signing_key.Keep([&call](const absl::Status& kept) { call.End(kept); });
  };
  Submit(api, std::move(command), 0, response, *new OwnCall({}, call.Patience(), add_url));
}

void FinishCallback(Api& api, const v1::FinishCallbackRequest& request, v1::FinishCallbackResponse* response,
                    Call& call) {
  Submit(api, workflows::ToCommand(request, api.context.limits), request.ByteSizeLong(), response, call);
}

// --- scopes ---

using scope::kClaimLeasedTask;

void ClaimValidateWorkflow(const v1::ValidateWorkflowRequest& request, Claim* claim) {
  claim->queues = {request.task().queue()};
  workflows::ClaimGraph(request.task(), claim);
  ClaimCache(request.task(), claim);
  ClaimEnqueuedSignal(request.task(), claim);
  ClaimReplacement(request.task(), claim);
}

void ClaimSignalTask(const v1::SignalTaskRequest& request, Claim* claim) {
  const bool by_key = request.task_id().empty() && !request.queue().empty();
  by_key ? scope::kClaimQueue(request, claim) : scope::kClaimTask(request, claim);
}

void ClaimApplyStep(const v1::ApplyStepRequest& request, Claim* claim) {
  kClaimLeasedTask(request, claim);
  const auto claim_child = [claim](const v1::TaskSpec& child) {
    if (claim->result_queues.insert(child.queue()).second) claim->extra.emplace(Right::kSubmit, child.queue());
    workflows::ClaimGraph(child, claim);
  };
  if (request.has_call()) claim_child(request.call());
  for (const auto& each : request.select().cases()) {
    if (each.has_call()) claim_child(each.call());
  }
  // The handler never sees the result of a deferred task.
  if (request.has_deferred()) {
    claim->extra.emplace(Right::kSubmit, request.deferred().queue());
    workflows::ClaimGraph(request.deferred(), claim);
  }
  // Another worker may enqueue these in a replay.
  for (const v1::TaskSpec& task : request.run().follow_ups()) {
    claim->extra.emplace(Right::kSubmit, task.queue());
    workflows::ClaimGraph(task, claim);
    ClaimReplacement(task, claim);
  }
  for (const v1::TaskSpec& child : request.map().tasks()) claim_child(child);
}

}  // namespace

std::vector<Method> WorkflowMethods() {
  return {
      Unary(kAsks, Right::kSubmit, scope::Of<ClaimValidateWorkflow>(), route::ByQueue(), ValidateWorkflow),
      Shared(WorkflowRow<v1::GetWorkflowRequest, v1::GetWorkflowResponse>(kAsks, Right::kRead, scope::Task())),
      Shared(
          WorkflowRow<v1::ListStepChildrenRequest, v1::ListStepChildrenResponse>(kAsks, Right::kRead, scope::Task())),
      Unaudited(lookup::CheckingType<v1::SignalTaskRequest>(
          Unary(kChanges, Right::kSignal, scope::Of<ClaimSignalTask>(), route::ByTask(), SignalTask))),
      WorkflowRow<v1::RetryWorkflowRequest, v1::RetryWorkflowResponse>(kChanges, Right::kOperate, scope::Task()),
      WorkflowRow<v1::ReadStepsRequest, v1::ReadStepsResponse>(kAsks, Right::kWork, scope::Of<kClaimLeasedTask>()),
      Unaudited(Unary(kChanges, Right::kWork, scope::Of<ClaimApplyStep>(), route::ByTask(), ApplyStep)),
      Unaudited(Unary(kChanges, Right::kWork, scope::Of<kClaimLeasedTask>(), route::ByTask(), OpenCallback)),
      Unaudited(Unary(kChanges, Right::kWork, scope::Of<kClaimLeasedTask>(), route::ByTask(), FinishCallback)),
      WorkflowRow<v1::ReadStepResultsRequest, v1::ReadStepResultsResponse>(kAsks, Right::kWork,
                                                                           scope::Of<kClaimLeasedTask>()),
  };
}

}  // namespace penstock::broker
