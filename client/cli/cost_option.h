#ifndef PENSTOCK_CLIENT_CLI_COST_OPTION_H_
#define PENSTOCK_CLIENT_CLI_COST_OPTION_H_

// --cost, which sets a task's plain cost or its named costs.

#include <string>

#include "client/cli/task_fields.h"

namespace penstock::cli {

void AddCostOption(CLI::App& command, const std::string& help, TaskArguments* out);

// As the option takes it. Empty if the task has only the default cost.
std::string CostText(const v1::TaskSpec& spec);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_COST_OPTION_H_
