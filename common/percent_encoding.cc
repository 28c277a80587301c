#include "common/percent_encoding.h"

#include <charconv>
#include <optional>

#include "absl/strings/ascii.h"
#include "fmt/format.h"

namespace penstock {
namespace {

std::optional<char> LeadingEscape(std::string_view text) {
  if (text.size() < 3 || text[0] != '%') return std::nullopt;
  unsigned char byte = 0;
  if (std::from_chars(text.data() + 1, text.data() + 3, byte, 16).ptr != text.data() + 3) return std::nullopt;
  return static_cast<char>(byte);
}

std::string DecodeEscapes(std::string_view text, char plus) {
  std::string decoded;
  decoded.reserve(text.size());
  while (!text.empty()) {
    const std::optional<char> escaped = LeadingEscape(text);
    decoded += escaped.value_or(text[0] == '+' ? plus : text[0]);
    text.remove_prefix(escaped ? 3 : 1);
  }
  return decoded;
}

}  // namespace

bool HasValidPercentEscapes(std::string_view text) {
  for (size_t at = text.find('%'); at != std::string_view::npos; at = text.find('%', at + 1)) {
    if (!LeadingEscape(text.substr(at))) return false;
  }
  return true;
}

std::string PercentDecode(std::string_view text) { return DecodeEscapes(text, '+'); }

std::string FormDecode(std::string_view text) { return DecodeEscapes(text, ' '); }

std::string PercentEncode(std::string_view text, std::string_view keep) {
  std::string encoded;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    const bool unreserved = absl::ascii_isalnum(byte) || c == '-' || c == '.' || c == '_' || c == '~';
    if (unreserved || keep.find(c) != std::string_view::npos) {
      encoded += c;
    } else {
      encoded += fmt::format("%{:02X}", byte);
    }
  }
  return encoded;
}

}  // namespace penstock
