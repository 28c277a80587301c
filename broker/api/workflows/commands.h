#ifndef PENSTOCK_BROKER_API_WORKFLOWS_COMMANDS_H_
#define PENSTOCK_BROKER_API_WORKFLOWS_COMMANDS_H_

// Validates the requests of WorkflowService and converts them to core commands.

#include <string>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/core/command.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::workflows {

absl::StatusOr<GetStepsCommand> ToCommand(const v1::GetWorkflowRequest& request, const ApiLimits& limits);
absl::StatusOr<GetStepsCommand> ToCommand(const v1::ReadStepsRequest& request, const ApiLimits& limits);
absl::StatusOr<ListChildrenCommand> ToCommand(const v1::ListStepChildrenRequest& request, const ApiLimits& limits);
absl::StatusOr<ListChildrenCommand> ToCommand(const v1::ReadStepResultsRequest& request, const ApiLimits& limits);
absl::StatusOr<RetryWorkflowCommand> ToCommand(const v1::RetryWorkflowRequest& request, const ApiLimits& limits);
absl::StatusOr<SignalCommand> ToCommand(const v1::SignalTaskRequest& request, const ApiLimits& limits,
                                        const std::string& sender);
absl::StatusOr<OpenCallbackCommand> ToCommand(const v1::OpenCallbackRequest& request, const ApiLimits& limits);
absl::StatusOr<FinishCallbackCommand> ToCommand(const v1::FinishCallbackRequest& request, const ApiLimits& limits);
// `now` is wall time.
absl::StatusOr<ApplyStepCommand> ToCommand(const v1::ApplyStepRequest& request, const ApiLimits& limits, Time now);

}  // namespace penstock::broker::workflows

#endif  // PENSTOCK_BROKER_API_WORKFLOWS_COMMANDS_H_
