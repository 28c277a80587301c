#include "client/typed/json_document.h"

#include <algorithm>
#include <charconv>

#include "client/typed/codec.h"
#include "common/json/media_type.h"

namespace penstock::internal {

absl::Status CheckJsonContentType(std::string_view content_type) {
  if (content_type == kJsonContentType || !api_json::IsBinaryEncoding(content_type)) return absl::OkStatus();
  return absl::InvalidArgumentError("the value is not JSON: its content type is " + std::string(content_type) +
                                    "; read it in that format, or send JSON");
}

bool HasLongNumber(std::string_view text) {
  constexpr int kLongDigits = 19;
  const auto is_digit = [](char c, char) { return c >= '0' && c <= '9'; };
  return std::search_n(text.begin(), text.end(), kLongDigits, '0', is_digit) != text.end();
}

bool IsRoundedInteger(std::string_view text, double parsed) {
  if (text.find_first_of(".eE") != std::string_view::npos) return false;
  // JavaScript and Go write the double 1e20 like an integer: its shortest digits, padded with zeros.
  char buffer[32];
  char* const end = std::to_chars(buffer, buffer + sizeof(buffer), parsed, std::chars_format::scientific).ptr;
  std::string digits(buffer, std::find(buffer, end, 'e'));
  std::erase(digits, '.');
  return digits != text.substr(0, text.find_last_not_of('0') + 1);
}

bool IsNarrowedInteger(long double before, long double after) {
  if (before == after) return false;
  // A cast drops the fraction and the high bytes. Its result for a double that is out of range is unspecified.
  return std::fmod(std::trunc(before) - after, 256.0L) == 0 || std::abs(before) > INT32_MAX;
}

}  // namespace penstock::internal
