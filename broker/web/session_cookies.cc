#include "broker/web/session_cookies.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/coding.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::web {
namespace {

constexpr std::string_view kCookiePrefix = "penstock_";
constexpr std::string_view kCookiePurpose = "revocable sign-in";
constexpr std::string_view kOidcCookiePurpose = "oidc session";
constexpr absl::Duration kCookieLifetime = kSessionLifetimeMax;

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

std::optional<Credentials> UnsealCookie(const Api& api, std::string_view value) {
  for (const std::string_view purpose : {kCookiePurpose, kOidcCookiePurpose}) {
    const std::optional<std::string> text = api.signing_key.Unseal(purpose, value);
    if (!text) continue;
    Decoder decoder(*text);
    const auto expiry = static_cast<Time>(decoder.Big64());
    std::optional<Credentials> session;
    if (purpose != kOidcCookiePurpose) {
      session.emplace().token_hash = decoder.rest();
    } else if (api.gate.controlled()) {
      const absl::Time started = absl::FromUnixMicros(expiry) - kCookieLifetime;
      session = sso::DecodeSession(*api.gate.policy(), decoder.rest(), started, WallNow());
    }
    if (session) session->cookie_expiry = expiry;
    return session;
  }
  return std::nullopt;
}

}  // namespace

std::vector<Credentials> ReadSessionCookies(const Api& api, const HttpRequest& request) {
  std::vector<Credentials> sessions;
  const std::string header = request.JoinedHeader("cookie", ";");
  for (const absl::string_view cookie : absl::StrSplit(header, ';')) {
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(absl::StripAsciiWhitespace(cookie), absl::MaxSplits('=', 1));
    if (!ToStd(parts.first).starts_with(kCookiePrefix)) continue;
    std::optional<Credentials> session = UnsealCookie(api, ToStd(parts.second));
    if (!session || session->cookie_expiry <= ToMicros(WallNow()) || api.gate.IsSignedOut(*session)) continue;
    const bool first = sessions.empty() || parts.first == CookieName(api, request);
    sessions.insert(first ? sessions.begin() : sessions.end(), *std::move(session));
  }
  return sessions;
}

absl::StatusOr<std::string> NewSessionCookie(const Api& api, const HttpRequest& request, const Pass& pass,
                                             sso::SignInMethod method, bool secure) {
  const absl::Time now = WallNow();
  // The expiry time identifies the cookie among those of its token, so it is not capped at the token's expiry.
  std::string text;
  PutBig64(&text, static_cast<uint64_t>(ToMicros(now + kCookieLifetime)));
  std::string subject = pass.credentials.token_hash;
  std::string_view purpose = kCookiePurpose;
  if (pass.credentials.identity != nullptr) {
    ASSIGN_OR_RETURN(subject, sso::EncodeSession(*api.gate.policy(), *pass.credentials.identity, method));
    purpose = kOidcCookiePurpose;
  }
  return FormatCookie(CookieName(api, request), api.signing_key.Seal(purpose, text + subject),
                      std::min(kCookieLifetime, pass.grant.ends - now), secure);
}

std::string ExpiredSessionCookie(const Api& api, const HttpRequest& request, bool secure) {
  return FormatCookie(CookieName(api, request), "", absl::ZeroDuration(), secure);
}

}  // namespace penstock::broker::web
