#include "worker/daemon/push/url.h"

#include <curl/curl.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "common/percent_encoding.h"
#include "common/status.h"

namespace penstock::push {
namespace {

constexpr int kDecodingRoundsMax = 5;

// Empty if the part is absent.
std::string UrlPart(CURLU* url, CURLUPart part, unsigned flags = 0) {
  char* text = nullptr;
  if (curl_url_get(url, part, &text, flags) != CURLUE_OK) return "";
  const std::unique_ptr<char, void (*)(void*)> owner(text, curl_free);
  return text;
}

// Servers differ in how often they decode a path, and in what ends a segment, before they resolve "..".
bool MayLeaveDirectory(std::string path) {
  for (int round = 0; round < kDecodingRoundsMax; ++round) {
    std::string decoded = PercentDecode(path);
    if (decoded == path) return path.find("/..") != std::string::npos || path.find("\\..") != std::string::npos;
    path = std::move(decoded);
  }
  return true;
}

}  // namespace

absl::StatusOr<Url> Url::Parse(std::string_view input) {
  if (!std::all_of(input.begin(), input.end(), absl::ascii_isgraph) || input.find('\\') != std::string_view::npos) {
    return absl::InvalidArgumentError(
        "must not contain spaces, backslashes, control or non-ASCII characters; use percent-encoding and Punycode");
  }
  const std::unique_ptr<CURLU, void (*)(CURLU*)> parsed(curl_url(), curl_url_cleanup);
  if (const CURLUcode code = curl_url_set(parsed.get(), CURLUPART_URL, std::string(input).c_str(), CURLU_DISALLOW_USER);
      code != CURLUE_OK) {
    return absl::InvalidArgumentError(std::string("is not a valid URL: ") + curl_url_strerror(code));
  }
  Url url = {.text = UrlPart(parsed.get(), CURLUPART_URL),
             .scheme = UrlPart(parsed.get(), CURLUPART_SCHEME),
             .host = absl::AsciiStrToLower(UrlPart(parsed.get(), CURLUPART_HOST)),
             .port = UrlPart(parsed.get(), CURLUPART_PORT, CURLU_DEFAULT_PORT),
             .path = UrlPart(parsed.get(), CURLUPART_PATH),
             .query = UrlPart(parsed.get(), CURLUPART_QUERY)};
  if (url.scheme != "http" && url.scheme != "https")
    return absl::InvalidArgumentError("must start with http:// or https://");
  if (url.host.empty() ||
      url.host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_[]:") != std::string::npos) {
    return absl::InvalidArgumentError("has an invalid host");
  }
  return url;
}

absl::StatusOr<Url> Url::Resolve(const std::string& reference) const {
  const std::unique_ptr<CURLU, void (*)(CURLU*)> target(curl_url(), curl_url_cleanup);
  const auto set = [&target](CURLUPart part, const char* value) {
    return curl_url_set(target.get(), part, value, 0) == CURLUE_OK;
  };
  if (set(CURLUPART_URL, text.c_str()) && set(CURLUPART_URL, reference.c_str()) && set(CURLUPART_USER, nullptr) &&
      set(CURLUPART_PASSWORD, nullptr)) {
    return Parse(UrlPart(target.get(), CURLUPART_URL));
  }
  return absl::InvalidArgumentError("is not a valid URL");
}

absl::StatusOr<UrlPattern> UrlPattern::Parse(std::string_view input) {
  UrlPattern pattern;
  std::string text(input);
  const size_t separator = text.find("://");
  pattern.wildcard_ = separator != std::string::npos && text.compare(separator, 4, "://*") == 0;
  if (pattern.wildcard_) text[separator + 3] = 'w';  // libcurl rejects `*` in a host
  const absl::Status misplaced = absl::InvalidArgumentError(
      "must be a prefix without a query, and with * only as the host's first label, as in "
      "https://*.example.com/hooks/");
  if (text.find_first_of("*?#") != std::string::npos) return misplaced;
  ASSIGN_OR_RETURN(pattern.prefix_, Url::Parse(text));
  if (!pattern.wildcard_) return pattern;
  pattern.prefix_.host.erase(0, 1);
  if (!pattern.matches_any_host() && !pattern.prefix_.host.starts_with('.')) return misplaced;
  return pattern;
}

bool UrlPattern::Matches(const Url& url) const {
  const bool host_matches =
      wildcard_ ? url.host.size() > prefix_.host.size() && url.host.ends_with(prefix_.host) : url.host == prefix_.host;
  if (!host_matches || url.scheme != prefix_.scheme || url.port != prefix_.port) return false;
  if (prefix_.path == "/" || url.path == prefix_.path) return true;
  return url.path.starts_with(prefix_.path.ends_with('/') ? prefix_.path : prefix_.path + "/") &&
         !MayLeaveDirectory(url.path);
}

}  // namespace penstock::push
