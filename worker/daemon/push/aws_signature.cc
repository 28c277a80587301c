#include "worker/daemon/push/aws_signature.h"

#include <openssl/sha.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/percent_encoding.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/daemon/push/headers.h"
#include "worker/daemon/push/hmac.h"

namespace penstock::push {
namespace {

constexpr std::string_view kAwsAlgorithm = "AWS4-HMAC-SHA256";

absl::StatusOr<std::string> Sha256Hex(std::string_view data) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  if (SHA256(reinterpret_cast<const unsigned char*>(data.data()), data.size(),
             reinterpret_cast<unsigned char*>(digest.data())) == nullptr) {
    return absl::InternalError("OpenSSL cannot compute SHA-256");
  }
  return absl::BytesToHexString(digest);
}

std::string PercentEncode(absl::string_view text) {
  std::string encoded;
  for (const unsigned char c : text) {
    const bool unreserved = absl::ascii_isalnum(c) || c == '-' || c == '.' || c == '_' || c == '~';
    encoded += unreserved ? std::string(1, static_cast<char>(c)) : fmt::format("%{:02X}", c);
  }
  return encoded;
}

// The path is already encoded, and AWS encodes it again.
std::string CanonicalPath(const std::string& path) {
  std::string canonical;
  for (const absl::string_view segment : absl::StrSplit(path, '/', absl::SkipEmpty())) {
    canonical.append("/").append(PercentEncode(segment));
  }
  return path.ends_with('/') ? canonical + "/" : canonical;
}

std::string CanonicalQuery(const std::string& query) {
  const auto normalize = [](const std::string& text) {
    return PercentEncode(PercentDecode(absl::StrReplaceAll(text, {{"+", " "}})));
  };
  std::vector<std::pair<std::string, std::string>> parameters;
  for (const absl::string_view parameter : absl::StrSplit(query, '&', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> parts = absl::StrSplit(parameter, absl::MaxSplits('=', 1));
    parameters.emplace_back(normalize(parts.first), normalize(parts.second));
  }
  std::sort(parameters.begin(), parameters.end());
  return absl::StrJoin(parameters, "&", absl::PairFormatter("="));
}

// The options ensure that no name occurs twice.
std::map<std::string, std::string> CanonicalHeaders(const std::vector<std::string>& lines) {
  std::map<std::string, std::string> headers;
  for (const std::string& line : lines) {
    const std::pair<std::string, std::string> parts = absl::StrSplit(line, absl::MaxSplits(absl::ByAnyChar(":;"), 1));
    const std::string name = absl::AsciiStrToLower(parts.first);
    if (IsTraceHeader(name)) continue;  // a proxy may change it
    headers[name] = absl::StrJoin(absl::StrSplit(parts.second, absl::ByAnyChar(" \t"), absl::SkipEmpty()), " ");
  }
  return headers;
}

}  // namespace

absl::Status SignForAws(const Options& options, absl::Time now, Request* request) {
  const Credentials& credentials = request->credentials;
  const std::string time = absl::FormatTime("%Y%m%dT%H%M%SZ", now, absl::UTCTimeZone());
  request->headers.push_back(HeaderLine("Host", request->url.Authority()));
  request->headers.push_back(HeaderLine("X-Amz-Date", time));
  if (!credentials.token.empty()) request->headers.push_back(HeaderLine("X-Amz-Security-Token", credentials.token));

  std::string headers;
  std::string names;
  for (const auto& [name, value] : CanonicalHeaders(request->headers)) {
    headers += fmt::format("{}:{}\n", name, value);
    names.append(names.empty() ? "" : ";").append(name);
  }
  ASSIGN_OR_RETURN(const std::string body_hash, Sha256Hex(request->body));
  ASSIGN_OR_RETURN(const std::string request_hash,
                   Sha256Hex(fmt::format("POST\n{}\n{}\n{}\n{}\n{}", CanonicalPath(request->url.path),
                                         CanonicalQuery(request->url.query), headers, names, body_hash)));

  const std::string scope_parts[] = {time.substr(0, time.find('T')), options.aws_region, options.aws_service,
                                     "aws4_request"};
  std::string key = "AWS4" + credentials.aws_secret;
  for (const std::string& part : scope_parts) {
    ASSIGN_OR_RETURN(key, HmacSha256(key, {part}));
  }
  const std::string scope = absl::StrJoin(scope_parts, "/");
  ASSIGN_OR_RETURN(const std::string signature,
                   HmacSha256(key, {kAwsAlgorithm, "\n", time, "\n", scope, "\n", request_hash}));
  request->headers.push_back(HeaderLine(
      "Authorization", fmt::format("{} Credential={}/{}, SignedHeaders={}, Signature={}", kAwsAlgorithm,
                                   credentials.aws_key_id, scope, names, absl::BytesToHexString(signature))));
  return absl::OkStatus();
}

}  // namespace penstock::push
