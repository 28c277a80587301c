#include "broker/core/flows/json_values.h"

#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::broker::flows {

bool IsJson(std::string_view text, char opening) {
  return api_json::IsValid(api_json::WithoutByteOrderMark(text)) &&
         (opening == 0 || api_json::Trim(text).front() == opening);
}

absl::Status AppendAsJson(std::string_view data, std::string_view content_type, std::string* out) {
  const bool text = api_json::IsTextMediaType(content_type);
  if (data.empty() && !text) {
    *out += "null";
  } else if (api_json::IsBinaryEncoding(content_type)) {
    return absl::InvalidArgumentError(fmt::format(
        "it is {}, which cannot be part of a JSON value; encode it as JSON, or pass a single result with `input`",
        content_type));
  } else if (!text && IsJson(data)) {
    *out += api_json::Trim(data);
  } else if (api_json::IsJsonMediaType(content_type)) {
    return absl::InvalidArgumentError("it is declared as JSON, but is not valid JSON");
  } else if (IsUtf8(data)) {
    *out += api_json::Quote(data);
  } else {
    return absl::InvalidArgumentError("it is neither JSON nor UTF-8 text; pass binary data with `input`");
  }
  return absl::OkStatus();
}

std::string_view NextJsonItem(std::string_view array, size_t* position) {
  const size_t begin = *position == 0 ? array.find('[') + 1 : *position;
  int depth = 0;
  bool quoted = false;
  for (size_t at = begin; at < array.size(); ++at) {
    const char c = array[at];
    if (quoted) {
      if (c == '\\') ++at;
      quoted = c != '"';
    } else if (depth == 0 && (c == ',' || c == ']')) {
      *position = at + 1;
      return api_json::Trim(array.substr(begin, at - begin));
    } else {
      quoted = c == '"';
      if (c == '[' || c == '{') ++depth;
      if (c == ']' || c == '}') --depth;
    }
  }
  return {};
}

std::string Abbreviate(std::string_view text) {
  constexpr size_t kMaxBytes = 512;
  constexpr size_t kEndBytes = 240;
  std::string result(text.substr(0, text.size() <= kMaxBytes ? kMaxBytes : kEndBytes));
  if (text.size() > kMaxBytes) result.append(" ... ").append(text.substr(text.size() - kEndBytes));
  CleanUtf8(&result);
  return result;
}

}  // namespace penstock::broker::flows
