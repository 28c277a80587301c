#include "broker/core/result_cache/variants.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/cache_headers.h"
#include "common/coding.h"
#include "common/crypto/digest.h"

namespace penstock::broker::result_cache {
namespace {

// Propagators write the members of baggage in any order, and Sentry adds its trace context to them.
void AddHeaderValue(const std::string& name, const std::string& value, HeaderValues* out) {
  if (!absl::EqualsIgnoreCase(name, "baggage")) {
    out->emplace(name, value);
    return;
  }
  std::vector<std::string> members = absl::StrSplit(value, ',', absl::SkipWhitespace());
  for (std::string& member : members) absl::StripAsciiWhitespace(&member);
  std::erase_if(members, [](const std::string& member) { return member.starts_with("sentry-"); });
  // Of two members with the same name, the last one counts.
  std::stable_sort(members.begin(), members.end(), [](std::string_view a, std::string_view b) {
    return a.substr(0, a.find_first_of("= \t")) < b.substr(0, b.find_first_of("= \t"));
  });
  if (!members.empty()) out->emplace(name, absl::StrJoin(members, ","));
}

// The task's headers without trace context and Penstock's bookkeeping. Baggage is included: it can name a tenant.
HeaderValues ApplicationHeaders(const v1::TaskSpec& spec) {
  HeaderValues headers;
  for (const auto& [name, value] : spec.headers()) {
    if (!IsIgnoredByCache(name)) AddHeaderValue(name, value, &headers);
  }
  return headers;
}

}  // namespace

HeaderValues KeyHeaders(const v1::TaskSpec& spec) {
  if (!spec.cache().has_vary()) return ApplicationHeaders(spec);
  HeaderValues headers;
  for (const std::string& listed : spec.cache().vary().headers()) {
    for (const auto& [name, value] : spec.headers()) {
      if (absl::EqualsIgnoreCase(name, listed)) AddHeaderValue(name, value, &headers);
    }
  }
  return headers;
}

// Keys are stored, so this function must not change.
std::string ScopedKey(std::string_view key, std::string_view type, std::string_view group) {
  std::string input;
  // No header has an empty name, so the hash differs from that of any headers.
  for (const std::string_view part : {std::string_view(), key, type, group}) PutBytes(&input, part);
  return std::string(BaseKey(key)).append(kVariantMark).append(HexSha256(input), 0, kKeyHashLength);
}

std::string_view BaseKey(std::string_view key) {
  constexpr size_t kSuffixLength = kVariantMark.size() + kKeyHashLength;
  if (key.size() > kSuffixLength && key.substr(key.size() - kSuffixLength).starts_with(kVariantMark)) {
    key.remove_suffix(kSuffixLength);
  }
  return key;
}

}  // namespace penstock::broker::result_cache
