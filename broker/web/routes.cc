#include "broker/web/routes.h"

#include "absl/strings/strip.h"
#include "broker/api/files/links.h"
#include "broker/api/tasks/result_links.h"
#include "broker/api/workflows/callback_urls.h"
#include "broker/web/dashboard.h"
#include "broker/web/sso/provider_sign_in.h"
#include "common/text.h"

namespace penstock::broker::web {
namespace {

RouteMatch MatchUnprefixed(std::string_view path) {
  if (path.starts_with("/penstock.v1.")) return {Endpoint::kApi, "api", path};
  if (!path.starts_with('/')) return {};
  path.remove_prefix(1);
  if (path == "session") return {Endpoint::kSession, "dashboard"};
  if (path == sso::kStartPath || path == sso::kFinishPath) return {Endpoint::kSso, "sign_in", path};
  if (path.starts_with(sso::kRedirectPath)) {
    return {Endpoint::kSsoRedirect, "sign_in", path.substr(sso::kRedirectPath.size())};
  }
  if (path == "openapi.json") return {Endpoint::kOpenApi, "openapi"};
  if (path == "readyz" || path == "servingz") return {Endpoint::kProbe, "probe", path};
  if (path.starts_with(kResultLink.path)) return {Endpoint::kLink, "link", path.substr(kResultLink.path.size())};
  if (path.starts_with(kStreamLink.path)) {
    return {Endpoint::kSignedStream, "stream_link", path.substr(kStreamLink.path.size())};
  }
  if (path.starts_with(workflows::kCallbacksPath)) {
    return {Endpoint::kCallback, "callback", path.substr(workflows::kCallbacksPath.size())};
  }
  if (path == "files") return {Endpoint::kUpload, "upload"};
  if (path.starts_with(kFileLink.path)) return {Endpoint::kSignedFile, "file_link", path.substr(kFileLink.path.size())};
  // This comes first, because a file may be named "result" or "stream".
  if (absl::string_view rest = ToAbsl(path); absl::ConsumePrefix(&rest, "tasks/")) {
    const absl::string_view id = rest.substr(0, rest.find('/'));
    rest.remove_prefix(id.size());
    if (!id.empty() && absl::ConsumePrefix(&rest, "/files/")) return {Endpoint::kFile, "file", ToStd(id), ToStd(rest)};
  }
  if (path == "tasks/result") return {Endpoint::kResult, "result"};
  if (absl::string_view id = ToAbsl(path); absl::ConsumePrefix(&id, "tasks/") && absl::ConsumeSuffix(&id, "/result")) {
    return {Endpoint::kResult, "result", ToStd(id)};
  }
  if (absl::string_view id = ToAbsl(path); absl::ConsumePrefix(&id, "tasks/") && absl::ConsumeSuffix(&id, "/stream")) {
    return {Endpoint::kStream, "stream", ToStd(id)};
  }
  if (Dashboard::IsFileName(path)) return {Endpoint::kDashboard, "dashboard", path};
  return {};
}

}  // namespace

RouteMatch MatchRoute(std::string_view path, std::string_view prefix) {
  const RouteMatch match = path.starts_with(prefix) ? MatchUnprefixed(path.substr(prefix.size())) : RouteMatch();
  return match.endpoint != Endpoint::kOther ? match : MatchUnprefixed(path);
}

}  // namespace penstock::broker::web
