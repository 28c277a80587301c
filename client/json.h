#ifndef PENSTOCK_CLIENT_JSON_H_
#define PENSTOCK_CLIENT_JSON_H_

// Lets task definitions, steps and Client::Wait use every type that converts to and from nlohmann::json.

#include <string>

#include "absl/status/statusor.h"
#include "client/typed/json_value.h"
#include "nlohmann/json.hpp"

namespace penstock {

// Serializes a payload. Unlike dump(), which writes NaN and infinity as null, it returns InvalidArgument for a value
// that JSON cannot represent. The error names the field, starting at `root`.
inline absl::StatusOr<std::string> EncodeJson(const nlohmann::json& value, const char* root = "payload") {
  const std::string problem = internal::FindUnencodable(value);
  if (!problem.empty()) return absl::InvalidArgumentError(root + problem);
  return value.dump();
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_JSON_H_
