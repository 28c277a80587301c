#include "broker/web/web_site.h"

#include "broker/api/tasks/result_links.h"
#include "broker/web/connect_api.h"
#include "broker/web/openapi.h"
#include "broker/web/resources.h"
#include "broker/web/results.h"

namespace penstock::broker {
namespace {

constexpr std::string_view kMethodsPath = "/penstock.v1.";

// Pages of such an origin bring a token of their own: the cookie is not for them.
void Invite(Exchange& exchange) {
  exchange.SetHeader("Access-Control-Allow-Origin", std::string(exchange.request.Header("origin")));
  exchange.SetHeader("Access-Control-Expose-Headers", "*");
  if (exchange.request.method != "OPTIONS") return;
  exchange.SetHeader("Access-Control-Allow-Headers", "Authorization, *");
  exchange.SetHeader("Access-Control-Allow-Methods", "GET, POST");
  exchange.SetHeader("Access-Control-Max-Age", "7200");
}

}  // namespace

WebSite::WebSite(Api& api, const WebOptions& options, const WebUrl& url, size_t message_bytes_max)
    : api_(api),
      prefix_(url.prefix),
      origins_(options, url),
      sign_in_(api, options, url),
      connect_(message_bytes_max,
               [this](const HttpRequest& request) {
                 return api_.gate.Admit(sign_in_.CallerOf(request).credentials, WallNow()).status();
               }),
      dashboard_(options.dashboard_dir) {
  AddApiMethods(api, sign_in_, &connect_);
}

void WebSite::Handle(const std::shared_ptr<Exchange>& exchange) {
  const HttpRequest& request = exchange->request;
  exchange->headers = {
      {"Cache-Control", "no-store"}, {"X-Content-Type-Options", "nosniff"}, {"Referrer-Policy", "same-origin"}};
  if (const absl::Status known = origins_.CheckHost(request); !known.ok()) return AnswerError(*exchange, known);
  std::string_view path = request.path;
  if (!prefix_.empty() && path == prefix_) {
    // The page names its files from its own folder.
    exchange->SetHeader("Location", prefix_ + "/");
    return exchange->Answer(307, "");
  }
  if (path.starts_with(prefix_ + "/")) path.remove_prefix(prefix_.size());
  // A link is for everybody, in whichever page or mail it stands.
  if (path.starts_with('/') && path.substr(1).starts_with(kLinksPath)) {
    exchange->SetHeader("Access-Control-Allow-Origin", "*");
    return ServeLink(api_, path.substr(1 + kLinksPath.size()), exchange);
  }
  exchange->SetHeader("Cross-Origin-Resource-Policy", "same-origin");
  exchange->SetHeader("X-Frame-Options", "DENY");
  const absl::Status allowed = origins_.CheckOrigin(request, /*navigable=*/!path.starts_with(kMethodsPath));
  if (!allowed.ok()) return AnswerError(*exchange, allowed);
  if (origins_.IsInvited(request)) Invite(*exchange);
  if (request.method == "OPTIONS") return exchange->Answer(204, "");
  Route(path, exchange);
}

void WebSite::Route(std::string_view path, const std::shared_ptr<Exchange>& exchange) {
  constexpr std::string_view kTasks = "/tasks/";
  constexpr std::string_view kResult = "/result";
  if (path.starts_with(kMethodsPath)) return connect_.Handle(path, exchange);
  if (path == "/session") return sign_in_.Handle(exchange);
  if (path.starts_with(kTasks) && path.substr(kTasks.size()).ends_with(kResult)) {
    const std::string_view id = path.substr(kTasks.size(), path.size() - kTasks.size() - kResult.size());
    return ServeResult(api_, id, sign_in_.CallerOf(exchange->request), exchange);
  }
  if (path == "/openapi.json") {
    if (!IsRead(*exchange)) return;
    if (openapi_.empty()) openapi_ = OpenApiDocument();
    exchange->SetHeader("Content-Type", "application/json");
    return AnswerResource(*exchange, openapi_);
  }
  if (path.starts_with('/') && dashboard_.Serve(path.substr(1), *exchange)) return;
  exchange->AnswerText(404,
                       "404: the dashboard is at /, the API's description at /openapi.json; metrics and probes have a "
                       "port of their own (http.address)");
}

}  // namespace penstock::broker
