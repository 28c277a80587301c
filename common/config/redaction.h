#ifndef PENSTOCK_COMMON_CONFIG_REDACTION_H_
#define PENSTOCK_COMMON_CONFIG_REDACTION_H_

// Keeps secrets out of --print-config.

#include <string_view>

#include "common/config/yaml_node.h"

namespace penstock {

inline constexpr std::string_view kRedactedValue = "[redacted by --print-config]";

// Redacts the URLs, headers and token commands of HTTP push, passwords in any URL, and values named like a secret.
YamlNode RedactSecrets(YamlNode node);
// Null if no value of the tree was redacted.
const YamlNode* FindRedacted(const YamlNode& node);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_CONFIG_REDACTION_H_
