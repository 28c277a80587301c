#ifndef PENSTOCK_COMMON_JSON_VALUES_H_
#define PENSTOCK_COMMON_JSON_VALUES_H_

// The forms that one value of a field may have. `value` is always valid JSON text.

#include <optional>
#include <string>
#include <string_view>

#include "google/protobuf/descriptor.h"

namespace penstock::api_json {

// Converts a form that the CLI accepts, such as "5m", to Protobuf's JSON. Absent: the value needs no conversion, or
// is invalid.
std::optional<std::string> Canonicalize(const google::protobuf::FieldDescriptor& field, std::string_view value);

// Says what to write instead of `value`. Empty if it looks valid. Only explains errors: Protobuf decides what is valid.
std::string DescribeProblem(const google::protobuf::FieldDescriptor& field, std::string_view value);

// The start of `text` as valid UTF-8, for error messages.
std::string Excerpt(std::string_view text);

}  // namespace penstock::api_json

#endif  // PENSTOCK_COMMON_JSON_VALUES_H_
