#include "broker/core/result_cache/variants.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/cache_headers.h"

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

}  // namespace

HeaderValues ApplicationHeaders(const v1::TaskSpec& spec) {
  HeaderValues headers;
  for (const auto& [name, value] : spec.headers()) {
    if (!IsIgnoredByCache(name)) AddHeaderValue(name, value, &headers);
  }
  return headers;
}

HeaderValues KeyHeaders(const v1::TaskSpec& spec) {
  if (!spec.cache().has_vary() && spec.cache().key().empty()) return ApplicationHeaders(spec);
  HeaderValues headers;
  for (const std::string& listed : spec.cache().vary().headers()) {
    for (const auto& [name, value] : spec.headers()) {
      if (absl::EqualsIgnoreCase(name, listed)) AddHeaderValue(name, value, &headers);
    }
  }
  return headers;
}

bool IsRequestHeader(const std::string& name) {
  std::string word = absl::AsciiStrToLower(name);
  std::erase_if(word, [](char c) { return c == '-' || c == '_' || c == '.'; });
  return word.ends_with("requestid") || word.ends_with("correlationid") || word.ends_with("traceid");
}

std::string_view BaseKey(std::string_view key) {
  constexpr size_t kSuffixLength = kVariantMark.size() + kKeyHashLength;
  if (key.size() > kSuffixLength && key.substr(key.size() - kSuffixLength).starts_with(kVariantMark)) {
    key.remove_suffix(kSuffixLength);
  }
  return key;
}

}  // namespace penstock::broker::result_cache
