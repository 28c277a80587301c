#ifndef PENSTOCK_CLIENT_CLI_WORKFLOW_VALUE_TEXT_H_
#define PENSTOCK_CLIENT_CLI_WORKFLOW_VALUE_TEXT_H_

#include <string>

#include "client/cli/context.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::cli::workflow {

// The start of a value on one line, or why it is missing.
std::string ValueLine(const v1::ValueView& value);

// The results of all steps, one per line. Empty if there are none.
std::string RenderResults(const std::string& id, const v1::GetWorkflowResponse& workflow);

// Writes the whole result of a step, or the value of the oldest unread signal with that name.
absl::Status PrintStepResult(CommandContext& context, const std::string& id, const std::string& step,
                             const std::string& file);

}  // namespace penstock::cli::workflow

#endif  // PENSTOCK_CLIENT_CLI_WORKFLOW_VALUE_TEXT_H_
