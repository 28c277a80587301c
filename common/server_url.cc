#include "common/server_url.h"

#include "absl/strings/numbers.h"
#include "common/percent_encoding.h"
#include "common/text.h"

namespace penstock {
namespace {

// Shortens `text` to what precedes the separator at `at`, and returns what follows it.
std::string_view CutAt(std::string_view* text, size_t at) {
  if (at == std::string_view::npos) return {};
  const std::string_view tail = text->substr(at + 1);
  *text = text->substr(0, at);
  return tail;
}

}  // namespace

std::optional<ServerUrl> ServerUrl::Parse(std::string_view text) {
  const size_t scheme_end = text.find("://");
  if (scheme_end == std::string_view::npos) return std::nullopt;
  ServerUrl url;
  url.scheme = text.substr(0, scheme_end);
  text.remove_prefix(scheme_end + 3);
  if (const size_t at = text.rfind('@'); at != std::string_view::npos) {
    std::string_view credentials = text.substr(0, at);
    if (!HasValidPercentEscapes(credentials)) return std::nullopt;
    url.password = PercentDecode(CutAt(&credentials, credentials.find(':')));
    url.user = PercentDecode(credentials);
    text.remove_prefix(at + 1);
  }
  if (const size_t at = text.find('?'); at != std::string_view::npos) url.query = CutAt(&text, at);
  url.path = CutAt(&text, text.find('/'));
  if (!HasValidPercentEscapes(url.path) || !HasValidPercentEscapes(url.query.value_or(""))) return std::nullopt;
  if (text.find_first_of("# \n") != std::string_view::npos) return std::nullopt;
  const std::string_view digits = text.ends_with(']') ? std::string_view() : CutAt(&text, text.rfind(':'));
  if (!digits.empty() && (!absl::SimpleAtoi(ToAbsl(digits), &url.port) || url.port < 1 || url.port > 65'535)) {
    return std::nullopt;
  }
  url.host = text.starts_with('[') && text.ends_with(']') ? text.substr(1, text.size() - 2) : text;
  if (url.host.empty()) return std::nullopt;
  return url;
}

bool HasAmbiguousCredentials(std::string_view url) {
  const size_t at = url.rfind('@');
  return at != std::string_view::npos && url.find_first_of("@/", url.find("://") + 3) != at;
}

}  // namespace penstock
