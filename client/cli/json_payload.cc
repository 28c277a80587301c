#include "client/cli/json_payload.h"

#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::cli {

absl::Status PrepareJsonPayload(std::string_view content_type, std::string* payload) {
  if (!api_json::IsJsonMediaType(content_type)) return absl::OkStatus();
  if (payload->starts_with("\xef\xbb\xbf")) payload->erase(0, 3);
  const absl::Status status = api_json::CheckSyntax(*payload);
  if (status.ok()) return status;
  return absl::InvalidArgumentError(fmt::format("payload: {}; fix the payload, or use a --content-type other than {}",
                                                ToStd(status.message()), content_type));
}

bool StartsLikeJson(std::string_view text) {
  const size_t first = text.find_first_not_of(" \t\r\n");
  return first != std::string_view::npos && (text[first] == '{' || text[first] == '[');
}

absl::Status InferContentType(std::string* data, std::string* content_type) {
  if (data->empty()) return absl::OkStatus();
  const size_t mark_bytes = data->starts_with("\xef\xbb\xbf") ? 3 : 0;
  if (content_type->empty()) {
    const std::string_view text = std::string_view(*data).substr(mark_bytes);
    // JSON in UTF-16, as PowerShell writes it, is reported instead of being sent as binary data.
    if (StartsLikeJson(text.substr(text.starts_with("\xff\xfe") ? 2 : 0)) || api_json::IsValid(text)) {
      *content_type = "application/json";
    } else if (IsUtf8(text)) {
      *content_type = "text/plain";
    }
  }
  if (!api_json::IsJsonMediaType(*content_type)) return absl::OkStatus();
  data->erase(0, mark_bytes);
  return api_json::CheckSyntax(*data);
}

absl::Status PrepareValue(std::string_view name, std::string* data, std::string* content_type) {
  const absl::Status status = InferContentType(data, content_type);
  if (status.ok()) return status;
  return absl::InvalidArgumentError(
      fmt::format("{}: {}; fix it, or set a --content-type such as text/plain", name, ToStd(status.message())));
}

}  // namespace penstock::cli
