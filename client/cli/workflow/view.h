#ifndef PENSTOCK_CLIENT_CLI_WORKFLOW_VIEW_H_
#define PENSTOCK_CLIENT_CLI_WORKFLOW_VIEW_H_

#include <string>

#include "client/cli/context.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::cli::workflow {

// What `workflow get` shows.
struct Snapshot {
  v1::Task task;
  v1::GetWorkflowResponse workflow;
  v1::ExplainTaskResponse explanation;
};

std::string RenderSnapshot(const CommandContext& context, const Snapshot& snapshot);
// The fields of GetWorkflowResponse, plus `task` and `reasons`.
std::string SnapshotJson(const Snapshot& snapshot);
Row ChildRow(const v1::StepChild& child);

}  // namespace penstock::cli::workflow

#endif  // PENSTOCK_CLIENT_CLI_WORKFLOW_VIEW_H_
