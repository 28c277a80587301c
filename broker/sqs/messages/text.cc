#include "broker/sqs/messages/text.h"

#include <algorithm>
#include <charconv>

#include "absl/strings/ascii.h"
#include "broker/sqs/messages/errors.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

bool IsForbiddenControl(unsigned char c) { return c < 0x20 && c != '\t' && c != '\n' && c != '\r'; }

}  // namespace

bool IsXmlText(std::string_view text) {
  const auto is_plain = [](unsigned char c) { return c >= 0x20 && c < 0x80; };
  text.remove_prefix(std::find_if_not(text.begin(), text.end(), is_plain) - text.begin());
  return std::none_of(text.begin(), text.end(), IsForbiddenControl) && IsUtf8(text) &&
         text.find("\xEF\xBF\xBE") == std::string_view::npos && text.find("\xEF\xBF\xBF") == std::string_view::npos;
}

bool IsIdentifier(std::string_view text) {
  const auto is_allowed = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '-' || c == '_'; };
  return !text.empty() && text.size() <= 80 && std::all_of(text.begin(), text.end(), is_allowed);
}

absl::Status CheckToken(std::string_view parameter, std::string_view value) {
  if (!value.empty() && value.size() <= 128 && std::all_of(value.begin(), value.end(), absl::ascii_isgraph)) {
    return absl::OkStatus();
  }
  return InvalidParameter(
      parameter, value,
      fmt::format("{} can only include alphanumeric and punctuation characters. 1 to 128 in length", parameter));
}

std::optional<int64_t> ParseIntegerIn(std::string_view text, int64_t min, int64_t max) {
  int64_t value = 0;
  const char* const end = text.data() + text.size();
  const std::from_chars_result parsed = std::from_chars(text.data(), end, value);
  if (parsed.ec != std::errc() || parsed.ptr != end || value < min || value > max) return std::nullopt;
  return value;
}

std::string Excerpt(std::string_view text) {
  constexpr size_t kExcerptBytes = 512;
  std::string excerpt(text.substr(0, kExcerptBytes));
  CleanUtf8(&excerpt);
  if (!IsXmlText(excerpt)) {
    std::replace_if(
        excerpt.begin(), excerpt.end(), [](unsigned char c) { return !absl::ascii_isprint(c); }, '?');
  }
  if (text.size() > kExcerptBytes) excerpt += "...";
  return excerpt;
}

}  // namespace penstock::broker::sqs
