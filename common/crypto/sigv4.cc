#include "common/crypto/sigv4.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/crypto/digest.h"
#include "common/percent_encoding.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::sigv4 {
namespace {

// The path is normalized and encoded a second time.
std::string CanonicalPath(std::string_view path) {
  std::string canonical;
  for (const absl::string_view segment : absl::StrSplit(ToAbsl(path), '/', absl::SkipEmpty())) {
    if (segment == "..") {
      canonical.resize(canonical.empty() ? 0 : canonical.rfind('/'));
    } else if (segment != ".") {
      canonical.append("/").append(PercentEncode(ToStd(segment)));
    }
  }
  if (canonical.empty() || path.ends_with('/')) canonical += '/';
  return canonical;
}

std::string CanonicalQuery(const Pairs& query) {
  Pairs encoded;
  for (const auto& [name, value] : query) encoded.emplace_back(PercentEncode(name), PercentEncode(value));
  std::sort(encoded.begin(), encoded.end());
  return absl::StrJoin(encoded, "&", absl::PairFormatter("="));
}

std::string CanonicalHeaders(const Pairs& headers) {
  std::string canonical;
  for (const auto& [name, sent] : headers) {
    std::string value = sent;
    std::replace(value.begin(), value.end(), '\t', ' ');
    absl::RemoveExtraAsciiWhitespace(&value);
    canonical.append(name).append(":").append(value).append("\n");
  }
  return canonical;
}

}  // namespace

std::string Scope::ToString() const { return fmt::format("{}/{}/{}/aws4_request", date, region, service); }

std::string Timestamp(absl::Time time) { return absl::FormatTime("%E4Y%m%dT%H%M%SZ", time, absl::UTCTimeZone()); }

std::string DeriveKey(std::string_view secret, const Scope& scope) {
  std::string key = fmt::format("AWS4{}", secret);
  for (const std::string_view part : {scope.date, scope.region, scope.service}) key = HmacSha256(key, {part});
  return HmacSha256(key, {"aws4_request"});
}

std::string CanonicalRequest(const Request& request) {
  return fmt::format("{}\n{}\n{}\n{}\n{}\n{}", request.method, CanonicalPath(request.path),
                     CanonicalQuery(request.query), CanonicalHeaders(request.headers), request.signed_headers,
                     HexSha256(request.body));
}

std::string Sign(std::string_view key, std::string_view timestamp, const Scope& scope, const Request& request) {
  const std::string hash = HexSha256(CanonicalRequest(request));
  return absl::BytesToHexString(HmacSha256(key, {kAlgorithm, "\n", timestamp, "\n", scope.ToString(), "\n", hash}));
}

}  // namespace penstock::sigv4
