#include "worker/daemon/push/aws_signature.h"

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/crypto/sigv4.h"
#include "common/percent_encoding.h"
#include "fmt/format.h"
#include "worker/daemon/push/headers.h"

namespace penstock::push {
namespace {

sigv4::Pairs DecodeQuery(const std::string& query) {
  sigv4::Pairs parameters;
  for (const absl::string_view parameter : absl::StrSplit(query, '&', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> parts = absl::StrSplit(parameter, absl::MaxSplits('=', 1));
    parameters.emplace_back(FormDecode(parts.first), FormDecode(parts.second));
  }
  return parameters;
}

// The options ensure that no name occurs twice.
sigv4::Pairs HeadersToSign(const std::vector<std::string>& lines) {
  std::map<std::string, std::string> headers;
  for (const std::string& line : lines) {
    const std::pair<std::string, std::string> parts = absl::StrSplit(line, absl::MaxSplits(absl::ByAnyChar(":;"), 1));
    const std::string name = absl::AsciiStrToLower(parts.first);
    if (IsTraceHeader(name)) continue;  // a proxy may change it
    headers[name] = parts.second;
  }
  return {headers.begin(), headers.end()};
}

}  // namespace

void SignForAws(const Options& options, absl::Time now, Request* request) {
  const Credentials& credentials = request->credentials;
  const std::string time = sigv4::Timestamp(now);
  request->headers.push_back(HeaderLine("Host", request->url.Authority()));
  request->headers.push_back(HeaderLine("X-Amz-Date", time));
  if (!credentials.token.empty()) request->headers.push_back(HeaderLine("X-Amz-Security-Token", credentials.token));

  sigv4::Pairs headers = HeadersToSign(request->headers);
  std::string names;
  for (const auto& [name, value] : headers) names.append(names.empty() ? "" : ";").append(name);
  const sigv4::Request parts = {.method = "POST",
                                .path = request->url.path,
                                .query = DecodeQuery(request->url.query),
                                .headers = std::move(headers),
                                .signed_headers = names,
                                .body = request->body};
  const sigv4::Scope scope = {std::string_view(time).substr(0, 8), options.aws_region, options.aws_service};
  const std::string signature = sigv4::Sign(sigv4::DeriveKey(credentials.aws_secret, scope), time, scope, parts);
  request->headers.push_back(
      HeaderLine("Authorization", fmt::format("{} Credential={}/{}, SignedHeaders={}, Signature={}", sigv4::kAlgorithm,
                                              credentials.aws_key_id, scope.ToString(), names, signature)));
}

}  // namespace penstock::push
