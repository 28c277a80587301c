#ifndef PENSTOCK_CLIENT_WORKFLOW_SPEC_H_
#define PENSTOCK_CLIENT_WORKFLOW_SPEC_H_

// Converts the types of client/workflow.h to and from the API's messages.

#include <string_view>

#include "absl/status/status.h"
#include "client/workflow.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock {

// InvalidArgument names the field. The broker checks the structure of the graph.
absl::Status FillWorkflow(const Workflow& workflow, v1::Workflow* out);
Workflow ToWorkflow(v1::Workflow workflow);

WorkflowInfo ToWorkflowInfo(const v1::GetWorkflowResponse& response);

// InvalidArgument unless `text` is UTF-8, which Protobuf requires of a string.
absl::Status RequireUtf8(std::string_view field, std::string_view text);

RetriedStep ToRetriedStep(const v1::StepFailure& failure);

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_WORKFLOW_SPEC_H_
