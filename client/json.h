#ifndef PENSTOCK_CLIENT_JSON_H_
#define PENSTOCK_CLIENT_JSON_H_

#include <cmath>
#include <string>

#include "absl/status/statusor.h"
#include "common/utf8.h"
#include "nlohmann/json.hpp"

namespace penstock {
namespace internal {

// Returns "/path: problem" for the first value that JSON cannot represent, or an empty string.
inline std::string FindUnencodable(const nlohmann::json& value, bool check_strings) {
  if (value.is_number_float() && !std::isfinite(value.get<double>())) return ": JSON has no NaN or infinity";
  if (value.is_binary() || value.is_discarded()) return std::string(": JSON has no ") + value.type_name() + " values";
  if (check_strings && value.is_string() && !IsUtf8(value.get_ref<const std::string&>())) {
    return ": the string is not UTF-8; encode binary data as Base64";
  }
  if (!value.is_structured()) return "";
  for (auto item = value.begin(); item != value.end(); ++item) {
    if (check_strings && value.is_object() && !IsUtf8(item.key())) return ": a key is not UTF-8";
    if (std::string problem = FindUnencodable(*item, check_strings); !problem.empty()) {
      return problem.insert(0, "/" + (value.is_object() ? item.key() : std::to_string(item - value.begin())));
    }
  }
  return "";
}

}  // namespace internal

// Serializes a payload. Unlike dump(), which writes NaN and infinity as null, it returns InvalidArgument for a value
// that JSON cannot represent. The error names the field, starting at `root`.
inline absl::StatusOr<std::string> EncodeJson(const nlohmann::json& value, const char* root = "payload") {
  try {
    if (internal::FindUnencodable(value, /*check_strings=*/false).empty()) return value.dump();
  } catch (const nlohmann::json::type_error&) {
    // dump() checks the strings, but does not name the field.
  }
  return absl::InvalidArgumentError(root + internal::FindUnencodable(value, /*check_strings=*/true));
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_JSON_H_
