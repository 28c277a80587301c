#include "broker/web/json_codec.h"

#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "broker/web/fast_writer.h"
#include "common/json/rewrite.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/utf8.h"
#include "google/protobuf/util/json_util.h"
#include "nlohmann/json.hpp"

namespace penstock::broker {
namespace {

constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

// The library would pass over a byte order mark, and take a zero byte for the end.
bool IsJson(std::string_view text) {
  return !text.starts_with(kByteOrderMark) && text.find('\0') == std::string_view::npos && nlohmann::json::accept(text);
}

absl::Status DecodeBytes(const google::protobuf::Descriptor&, std::vector<api_json::Member>* members) {
  for (api_json::Member& member : *members) {
    std::string bytes;
    if (!api_json::IsBytes(member.field)) continue;
    if (!absl::Base64Unescape(api_json::Unquote(member.value), &bytes) || !IsUtf8(bytes)) continue;
    const api_json::Member* type = api_json::FindMember(*members, api_json::FindContentTypeField(*member.field));
    const bool json = type != nullptr && absl::StrContains(absl::AsciiStrToLower(type->value), "json") && IsJson(bytes);
    member.name += json ? "Json" : "Text";
    member.value = json ? std::move(bytes) : JsonString(bytes);
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> WriteJson(const google::protobuf::Message& message, bool plain_bytes) {
  std::string json;
  if (!web::TryWriteFast(message, &json)) {
    json.clear();
    if (const auto status = google::protobuf::util::MessageToJsonString(message, &json); !status.ok()) {
      return absl::InternalError("cannot encode the response as JSON: " + std::string(status.message()));
    }
  }
  if (!plain_bytes) return json;
  std::string plain;
  RETURN_IF_ERROR(api_json::Rewrite(*message.GetDescriptor(), json, DecodeBytes, &plain));
  return plain;
}

std::string JsonString(std::string_view text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace penstock::broker
