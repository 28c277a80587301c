#ifndef PENSTOCK_WORKER_RELAY_SCHEMA_COMMAND_H_
#define PENSTOCK_WORKER_RELAY_SCHEMA_COMMAND_H_

#include <string_view>
#include <vector>

namespace penstock::relay {

// Runs `penstock-relay schema ARGUMENT...` and returns its exit code.
int RunSchemaCommand(const std::vector<std::string_view>& arguments);

}  // namespace penstock::relay

#endif  // PENSTOCK_WORKER_RELAY_SCHEMA_COMMAND_H_
