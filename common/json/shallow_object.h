#ifndef PENSTOCK_COMMON_JSON_SHALLOW_OBJECT_H_
#define PENSTOCK_COMMON_JSON_SHALLOW_OBJECT_H_

// Parses untrusted JSON into a tree. nlohmann parses and destroys a tree iteratively, but copies, compares and prints
// it recursively, so its depth must be limited. A parser callback could check that, but makes parsing quadratic.

#include <algorithm>
#include <string_view>

#include "nlohmann/json.hpp"

namespace penstock {

// Whether a part of `value` is inside more than `depth` objects and arrays.
inline bool IsNestedDeeperThan(const nlohmann::json& value, int depth) {
  return value.is_structured() && std::any_of(value.begin(), value.end(), [depth](const nlohmann::json& item) {
           return depth == 0 || IsNestedDeeperThan(item, depth - 1);
         });
}

// Returns null unless `text` is a JSON object with at most `depth_max` levels.
inline nlohmann::json ParseShallowObject(std::string_view text, int depth_max) {
  nlohmann::json value = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!value.is_object() || IsNestedDeeperThan(value, depth_max)) return nullptr;
  return value;
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_JSON_SHALLOW_OBJECT_H_
