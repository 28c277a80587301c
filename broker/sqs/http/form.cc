#include "broker/sqs/http/form.h"

#include <charconv>
#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "broker/sqs/http/members.h"
#include "broker/sqs/http/port_errors.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

bool PercentDecode(std::string_view text, std::string* out) {
  out->reserve(text.size());
  for (size_t at = 0; at < text.size(); ++at) {
    if (text[at] != '%') {
      *out += text[at] == '+' ? ' ' : text[at];
      continue;
    }
    uint8_t byte = 0;
    const char* const digits = text.data() + at + 1;
    if (text.size() - at < 3 || std::from_chars(digits, digits + 2, byte, 16).ptr != digits + 2) return false;
    *out += static_cast<char>(byte);
    at += 2;
  }
  return true;
}

}  // namespace

absl::Status ParseForm(std::string_view text, Form* form) {
  size_t count = 0;
  for (const absl::string_view item : absl::StrSplit(ToAbsl(text), '&')) {
    if (++count > kRequestValuesMax) return TooManyValues();
    if (item.empty()) continue;
    const std::pair<absl::string_view, absl::string_view> encoded = absl::StrSplit(item, absl::MaxSplits('=', 1));
    auto& [name, value] = form->emplace_back();
    if (!PercentDecode(ToStd(encoded.first), &name) || !PercentDecode(ToStd(encoded.second), &value)) {
      return PortError(PortErrorType::kMalformedQueryString,
                       "A parameter has a % without two hexadecimal digits. Encode a percent sign as %25.");
    }
  }
  return absl::OkStatus();
}

std::string_view FormValue(const Form& form, std::string_view name) {
  for (const auto& [key, value] : form) {
    if (key == name) return value;
  }
  return {};
}

std::string PercentEncode(std::string_view text) {
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (absl::ascii_isalnum(byte) || c == '-' || c == '_' || c == '.' || c == '~') {
      out += c;
    } else {
      out += fmt::format("%{:02X}", byte);
    }
  }
  return out;
}

}  // namespace penstock::broker::sqs
