#include "broker/api/uids/uid.h"

#include <cstddef>
#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "common/coding.h"

namespace penstock::broker::uids {

std::string ParseUid(std::string_view text) {
  constexpr std::string_view kShape = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  constexpr size_t kDigitCount = 32;
  if (text.size() != kShape.size() && text.size() != kDigitCount) return "";
  std::string digits;
  for (size_t i = 0; i < text.size(); ++i) {
    const bool is_hyphen = text.size() == kShape.size() && kShape[i] == '-';
    if (is_hyphen ? text[i] != '-' : !absl::ascii_isxdigit(static_cast<unsigned char>(text[i]))) return "";
    if (!is_hyphen) digits += text[i];
  }
  return absl::HexStringToBytes(digits);
}

std::optional<Time> CreateTimeOf(std::string_view uid) {
  // 48 bits of milliseconds, 4 of version and 12 random ones.
  const uint64_t high = Decoder(uid).Big64();
  if (((high >> 12U) & 15U) != 7) return std::nullopt;
  return static_cast<Time>(high >> 16U) * kMilli;
}

}  // namespace penstock::broker::uids
