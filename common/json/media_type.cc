#include "common/json/media_type.h"

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/text.h"

namespace penstock::api_json {
namespace {

absl::string_view WithoutParameters(std::string_view content_type) {
  return absl::StripAsciiWhitespace(ToAbsl(content_type.substr(0, content_type.find(';'))));
}

}  // namespace

bool IsJsonMediaType(std::string_view content_type) {
  const absl::string_view type = WithoutParameters(content_type);
  return absl::EndsWithIgnoreCase(type, "/json") || absl::EndsWithIgnoreCase(type, "+json");
}

bool MentionsJson(std::string_view content_type) {
  return absl::StrContains(absl::AsciiStrToLower(ToAbsl(content_type)), "json");
}

bool IsTextMediaType(std::string_view content_type) {
  return absl::StartsWithIgnoreCase(WithoutParameters(content_type), "text/") && !IsJsonMediaType(content_type);
}

bool IsProtobufMediaType(std::string_view content_type) {
  const absl::string_view type = WithoutParameters(content_type);
  return absl::EndsWithIgnoreCase(type, "protobuf") || absl::EndsWithIgnoreCase(type, "+proto") ||
         absl::EndsWithIgnoreCase(type, "/proto");
}

bool IsBinaryEncoding(std::string_view content_type) {
  const absl::string_view type = WithoutParameters(content_type);
  return IsProtobufMediaType(content_type) || absl::EndsWithIgnoreCase(type, "msgpack") ||
         absl::EndsWithIgnoreCase(type, "cbor") || absl::EndsWithIgnoreCase(type, "avro");
}

}  // namespace penstock::api_json
