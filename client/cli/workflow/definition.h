#ifndef PENSTOCK_CLIENT_CLI_WORKFLOW_DEFINITION_H_
#define PENSTOCK_CLIENT_CLI_WORKFLOW_DEFINITION_H_

#include <string>

#include "client/cli/task_fields.h"
#include "client/cli/workflow/source_map.h"

namespace penstock::cli::workflow {

// A workflow file as the task that starts it. The broker validates the graph, and `sources` locates its errors.
struct Definition {
  v1::TaskSpec task;
  SourceMap sources;
};

// Reads `file`, or standard input for "-". `overrides` from the command line win over the file's top-level options.
// `previous` provides the queue and the input if neither of them does.
absl::StatusOr<Definition> LoadDefinition(CommandContext& context, const std::string& file,
                                          const TaskArguments& overrides, const v1::TaskSpec& previous = {});

}  // namespace penstock::cli::workflow

#endif  // PENSTOCK_CLIENT_CLI_WORKFLOW_DEFINITION_H_
