#include "broker/web/session_cookies.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/coding.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::web {
namespace {

constexpr std::string_view kCookiePrefix = "penstock_";
// Brokers that do not check revocations sign with the legacy purpose, so they reject the cookies of this version.
constexpr std::string_view kCookiePurpose = "revocable sign-in";
constexpr std::string_view kLegacyCookiePurpose = "sign-in";
constexpr absl::Duration kCookieLifetime = absl::Hours(12);
constexpr size_t kCookieExpiryBytes = 8;

// Browsers share cookies among the ports of a host. The signing key separates deployments, and Host separates a
// deployment from a restored copy of it.
std::string CookieName(const Api& api, const HttpRequest& request) {
  return fmt::format("{}{:.8}", kCookiePrefix,
                     HashOfToken(api.signing_key.Seal("cookie name", request.Header("host"))));
}

// Without a Path, a cookie applies to the directory of the URL that set it, including a proxy's prefix.
std::string FormatCookie(const std::string& name, const std::string& value, absl::Duration lifetime, bool secure) {
  return fmt::format("{}={}; Max-Age={}; HttpOnly; SameSite=Strict{}", name, value, absl::ToInt64Seconds(lifetime),
                     secure ? "; Secure" : "");
}

}  // namespace

std::vector<Credentials> ReadSessionCookies(const Api& api, const HttpRequest& request) {
  std::vector<Credentials> sessions;
  const std::string header = request.JoinedHeader("cookie", ";");
  for (const absl::string_view cookie : absl::StrSplit(header, ';')) {
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(absl::StripAsciiWhitespace(cookie), absl::MaxSplits('=', 1));
    if (!ToStd(parts.first).starts_with(kCookiePrefix)) continue;
    std::optional<std::string> text = api.signing_key.Unseal(kCookiePurpose, ToStd(parts.second));
    if (!text) text = api.signing_key.Unseal(kLegacyCookiePurpose, ToStd(parts.second));
    if (!text) continue;
    Credentials session;
    session.cookie_expiry = static_cast<Time>(Decoder(*text).Big64());
    session.token_hash = text->substr(kCookieExpiryBytes);
    if (session.cookie_expiry <= ToMicros(WallNow()) || api.gate.IsSignedOut(session)) continue;
    const bool first = sessions.empty() || parts.first == CookieName(api, request);
    sessions.insert(first ? sessions.begin() : sessions.end(), std::move(session));
  }
  return sessions;
}

std::string NewSessionCookie(const Api& api, const HttpRequest& request, const Pass& pass, bool secure) {
  const absl::Time now = WallNow();
  // The expiry time identifies the cookie among those of its token, so it is not capped at the token's expiry.
  std::string text;
  PutBig64(&text, static_cast<uint64_t>(ToMicros(now + kCookieLifetime)));
  text += pass.credentials.token_hash;
  return FormatCookie(CookieName(api, request), api.signing_key.Seal(kCookiePurpose, text),
                      std::min(kCookieLifetime, pass.grant.ends - now), secure);
}

std::string ExpiredSessionCookie(const Api& api, const HttpRequest& request, bool secure) {
  return FormatCookie(CookieName(api, request), "", absl::ZeroDuration(), secure);
}

}  // namespace penstock::broker::web
