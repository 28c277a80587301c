#include "broker/web/json_codec.h"

#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "broker/web/fast_writer.h"
#include "common/json/media_type.h"
#include "common/json/rewrite.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/utf8.h"
#include "google/protobuf/util/json_util.h"

namespace penstock::broker {
namespace {

absl::Status DecodeBytes(const google::protobuf::Descriptor&, std::vector<api_json::Member>* members) {
  for (api_json::Member& member : *members) {
    std::string bytes;
    if (!api_json::IsBytes(member.field)) continue;
    if (!absl::Base64Unescape(api_json::Unquote(member.value), &bytes) || !IsUtf8(bytes)) continue;
    const api_json::Member* type = api_json::FindMember(*members, api_json::FindContentTypeField(*member.field));
    const bool json = type != nullptr && api_json::MentionsJson(type->value) && api_json::IsValid(bytes);
    member.name += json ? "Json" : "Text";
    member.value = json ? std::move(bytes) : api_json::Quote(bytes);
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

}  // namespace penstock::broker
