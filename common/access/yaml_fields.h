#ifndef PENSTOCK_COMMON_ACCESS_YAML_FIELDS_H_
#define PENSTOCK_COMMON_ACCESS_YAML_FIELDS_H_

// Shared by the parsers of the access file's sections. Errors are InvalidArgument, with the file and line.

#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/config/yaml_node.h"

namespace penstock::access_yaml {

absl::Status WrongAt(const YamlNode& node, std::string_view problem);
// Rejects unknown keys, because a misspelled key would change what the file allows.
absl::Status CheckKeys(const YamlNode& node, std::string_view what, std::initializer_list<std::string_view> keys,
                       bool all_needed);
// Reads a list of strings, or one comma-separated string. The key must exist.
absl::StatusOr<std::vector<std::string>> TextsOf(const YamlNode& map, std::string_view key);
// Reads and validates the key `queues`, which must exist.
absl::StatusOr<std::vector<std::string>> QueuePatternsOf(const YamlNode& node);

}  // namespace penstock::access_yaml

#endif  // PENSTOCK_COMMON_ACCESS_YAML_FIELDS_H_
