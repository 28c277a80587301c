#ifndef PENSTOCK_BROKER_SQS_MESSAGES_JSON_DOCUMENT_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_JSON_DOCUMENT_H_

// JSON inside the strings of a request: policies, task handles and attribute types.

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "common/json/shallow_object.h"

namespace penstock::broker::sqs {

// Returns null unless the text is a small, shallow object.
inline nlohmann::json ParseJsonObject(std::string_view text) {
  constexpr size_t kBytesMax = 32 << 10;
  constexpr int kDepthMax = 16;
  if (text.size() > kBytesMax) return nullptr;
  return ParseShallowObject(text, kDepthMax);
}

// Empty unless `object` has such a member and it is a string.
inline std::string StringMember(const nlohmann::json& object, const std::string& name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

// Compact. Unlike a plain dump(), it never throws.
inline std::string PrintJson(const nlohmann::json& value) {
  return value.dump(-1, ' ', /*ensure_ascii=*/true, nlohmann::json::error_handler_t::replace);
}

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_JSON_DOCUMENT_H_
