#ifndef PENSTOCK_CLIENT_CLI_YAML_OUTPUT_H_
#define PENSTOCK_CLIENT_CLI_YAML_OUTPUT_H_

#include <cstddef>
#include <string>

#include "nlohmann/json.hpp"

namespace penstock::cli {

// Formats a JSON value as block-style YAML that YAML 1.1 and 1.2 parsers read back unchanged. Lines after the first are
// indented by `indent` spaces, and there is no final newline.
//
// yaml-cpp's emitter is not used because it leaves DEL and line separators unescaped and replaces noncharacters.
std::string ToYaml(const nlohmann::ordered_json& value, size_t indent = 0);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_YAML_OUTPUT_H_
