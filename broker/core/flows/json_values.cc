#include "broker/core/flows/json_values.h"

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/strip.h"
#include "common/text.h"
#include "common/utf8.h"
#include "nlohmann/json.hpp"

namespace penstock::broker::flows {
namespace {

std::string_view TrimJson(std::string_view text) {
  return ToStd(absl::StripAsciiWhitespace(absl::StripPrefix(ToAbsl(text), "\xEF\xBB\xBF")));
}

}  // namespace

bool IsJson(std::string_view text, char opening) {
  // The parser would take a NUL byte for the end of the input.
  if (text.find('\0') != std::string_view::npos || !nlohmann::json::accept(text)) return false;
  return opening == 0 || TrimJson(text).front() == opening;
}

std::string QuoteJson(std::string_view text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

absl::Status AppendAsJson(std::string_view data, std::string_view content_type, std::string* out) {
  const absl::string_view type = absl::StripAsciiWhitespace(ToAbsl(content_type.substr(0, content_type.find(';'))));
  const bool declared = absl::EndsWithIgnoreCase(type, "/json") || absl::EndsWithIgnoreCase(type, "+json");
  const bool text = !declared && absl::StartsWithIgnoreCase(type, "text/");
  if (data.empty() && !text) {
    *out += "null";
  } else if (!text && IsJson(data)) {
    *out += TrimJson(data);
  } else if (declared) {
    return absl::InvalidArgumentError("it is declared as JSON, but is not valid JSON");
  } else if (IsUtf8(data)) {
    *out += QuoteJson(data);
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
      return TrimJson(array.substr(begin, at - begin));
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
