#include "broker/web/callers.h"

#include <utility>

#include "absl/strings/match.h"
#include "broker/oidc/verifier.h"
#include "broker/web/session_cookies.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::web {

Callers::Callers(const Api& api, const OriginGuard& origins, const WebOptions& options, const WebUrl& url)
    : api_(api),
      origins_(origins),
      proxies_(options),
      read_only_(options.read_only),
      has_url_(!options.url.empty()),
      url_is_https_(url.origin.starts_with("https:")) {}

Caller Callers::Identify(const HttpRequest& request) const {
  Caller caller = {
      .address = proxies_.ClientAddress(request), .via = "web", .read_only = read_only_, .peer = request.peer};
  if (api_.gate.controlled()) {
    caller.credentials = ReadCredentials(request);
    caller.credentials.certificate_names = request.certificate_names;
    Gate::DropProxyCertificate([&request](const char* name) { return request.Header(name); }, &caller.credentials);
  }
  caller.dashboard = request.IsFromDashboard() || request.Header("sec-fetch-site") == "same-origin" ||
                     caller.credentials.cookie_expiry != 0;
  return caller;
}

std::function<void(const Credentials::Resume&)> Callers::PendingKeys(const HttpRequest& request) const {
  std::string_view token = request.Header("penstock-token");
  if (token.empty()) token = BearerToken(request.Header("authorization")).value_or("");
  if (!oidc::LooksLikeJwt(token)) return nullptr;
  Credentials credentials;
  api_.gate.SetToken(token, &credentials);
  return credentials.await_keys;
}

bool Callers::IsValid(const Credentials& credentials) const { return api_.gate.Admit(credentials, WallNow()).ok(); }

// A browser or a proxy attaches these to any request, so pages of other origins must not be able to use them.
Credentials Callers::ReadAmbientCredentials(const HttpRequest& request) const {
  if (origins_.IsCrossOrigin(request)) return {};
  Credentials fallback;
  fallback.proxy_user = proxies_.User(request);
  for (Credentials& session : ReadSessionCookies(api_, request)) {
    if (IsValid(session)) return std::move(session);
    if (fallback.proxy_user.empty()) fallback = std::move(session);
  }
  return fallback;
}

Credentials Callers::ReadCredentials(const HttpRequest& request) const {
  Credentials bearer;
  if (const std::string_view token = request.Header("penstock-token"); !token.empty()) {
    api_.gate.SetToken(token, &bearer);
    return bearer;
  }
  Credentials ambient = ReadAmbientCredentials(request);
  const absl::string_view authorization = ToAbsl(request.Header("authorization"));
  if (authorization.empty() || absl::StartsWithIgnoreCase(authorization, "basic ")) return ambient;
  api_.gate.SetAuthorization(ToStd(authorization), &bearer);
  const bool has_ambient = !ambient.token_hash.empty() || !ambient.proxy_user.empty();
  // The dashboard and navigations never set Authorization, so it comes from a proxy.
  if (request.IsFromDashboard() || request.Header("sec-fetch-mode") == "navigate") {
    return !has_ambient && IsValid(bearer) ? bearer : ambient;
  }
  // An invalid Penstock token must fail rather than fall back to another identity.
  return !has_ambient || absl::StartsWithIgnoreCase(authorization, "bearer pst_") || IsValid(bearer) ? bearer : ambient;
}

bool Callers::UsesHttps(const HttpRequest& request) const {
  const std::string_view scheme = origins_.IsCrossOrigin(request) ? "" : proxies_.ClientScheme(request);
  return scheme.empty() ? url_is_https_ : scheme == "https";
}

std::string Callers::RequestedUrl(const HttpRequest& request) const {
  if (has_url_) return "";
  const absl::StatusOr<WebUrl> url =
      ParseWebUrl(fmt::format("{}://{}", UsesHttps(request) ? "https" : "http", request.Header("host")));
  return url.ok() && url->prefix.empty() ? url->ToString() : "";
}

}  // namespace penstock::broker::web
