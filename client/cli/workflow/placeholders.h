#ifndef PENSTOCK_CLIENT_CLI_WORKFLOW_PLACEHOLDERS_H_
#define PENSTOCK_CLIENT_CLI_WORKFLOW_PLACEHOLDERS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/config/yaml_node.h"

namespace penstock::cli::workflow {

// Rejects text that its author expects to be substituted, in the keys of `map` that its `literal` does not list. `map`
// is a step or a workflow, and `steps` is the mapping with that workflow's steps. Doubtful text adds a warning.
absl::Status CheckPlaceholders(const YamlNode& map, const YamlNode& steps, std::vector<std::string>* warnings);

}  // namespace penstock::cli::workflow

#endif  // PENSTOCK_CLIENT_CLI_WORKFLOW_PLACEHOLDERS_H_
