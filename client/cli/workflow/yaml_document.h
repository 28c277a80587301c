#ifndef PENSTOCK_CLIENT_CLI_WORKFLOW_YAML_DOCUMENT_H_
#define PENSTOCK_CLIENT_CLI_WORKFLOW_YAML_DOCUMENT_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/config/yaml_node.h"

namespace penstock::cli::workflow {

// Parses a workflow file in UTF-8 or UTF-16, with any line endings. Errors start with FILE:LINE:COLUMN.
absl::StatusOr<YamlNode> ParseDocument(std::string_view bytes, std::string_view file);

// InvalidArgument: "FILE:LINE:COLUMN: problem".
absl::Status ErrorAt(const YamlNode& node, std::string_view problem);
absl::Status ErrorAtKey(const YamlEntry& entry, std::string_view problem);
std::string KeyPosition(const YamlEntry& entry);

// Follows the YAML 1.2 core schema. Numbers keep their digits, and those that JSON cannot spell (007, 0x1F) are errors.
absl::StatusOr<std::string> YamlToJson(const YamlNode& node);

}  // namespace penstock::cli::workflow

#endif  // PENSTOCK_CLIENT_CLI_WORKFLOW_YAML_DOCUMENT_H_
