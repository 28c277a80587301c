#ifndef PENSTOCK_CLIENT_CLI_WORKFLOW_GRAPH_LINT_H_
#define PENSTOCK_CLIENT_CLI_WORKFLOW_GRAPH_LINT_H_

#include <string>
#include <vector>

#include "client/cli/workflow/definition.h"

namespace penstock::cli::workflow {

// Rejects steps that can never run or never get the value that they ask for. Settings that are only ineffective add a
// warning. Leaves a graph with unknown steps or cycles to the broker.
absl::Status LintGraph(const Definition& definition, std::vector<std::string>* warnings);

}  // namespace penstock::cli::workflow

#endif  // PENSTOCK_CLIENT_CLI_WORKFLOW_GRAPH_LINT_H_
