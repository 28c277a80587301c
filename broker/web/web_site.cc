#include "broker/web/web_site.h"

#include <utility>

#include "broker/web/callbacks.h"
#include "broker/web/connect_api.h"
#include "broker/web/files/downloads.h"
#include "broker/web/openapi.h"
#include "broker/web/resources.h"
#include "broker/web/results.h"

namespace penstock::broker {
namespace {

using web::Endpoint;

// Pages of such an origin bring a token of their own: the cookie is not for them.
void Invite(Exchange& exchange) {
  exchange.SetHeader("Access-Control-Allow-Origin", std::string(exchange.request.Header("origin")));
  exchange.SetHeader("Access-Control-Expose-Headers", "*");
  if (exchange.request.method != "OPTIONS") return;
  exchange.SetHeader("Access-Control-Allow-Headers", "Authorization, *");
  exchange.SetHeader("Access-Control-Allow-Methods", "GET, POST");
  exchange.SetHeader("Access-Control-Max-Age", "7200");
}

void RejectRequest(Exchange& exchange, std::string_view route, const absl::Status& status) {
  exchange.route = route;
  const bool for_browser = exchange.request.Header("accept").starts_with("text/html");
  for_browser ? exchange.AnswerText(403, "403: " + std::string(status.message())) : AnswerError(exchange, status);
}

}  // namespace

WebSite::WebSite(Api& api, const WebOptions& options, const WebUrl& url, size_t message_bytes_max,
                 size_t connections_max, std::function<Health()> health)
    : api_(api),
      prefix_(url.prefix),
      origins_(options, url),
      callers_(api, origins_, options, url),
      sign_in_(api, origins_, callers_),
      provider_sign_in_(api, origins_, callers_, sign_in_, options.url.empty() ? "" : url.ToString()),
      connect_(message_bytes_max, [this](const HttpRequest& request) { return Authenticate(request); }),
      event_streams_(api, connections_max),
      uploads_(api),
      dashboard_(options),
      health_(std::move(health)) {
  AddApiMethods(api, callers_, &connect_);
}

absl::Status WebSite::Authenticate(const HttpRequest& request) const {
  if (!api_.gate.controlled()) return absl::OkStatus();
  const Caller caller = callers_.Identify(request);
  absl::Status status = api_.gate.Admit(caller.credentials, WallNow()).status();
  // The sign-in page polls without credentials, which is not worth an operator's attention.
  const bool signed_out =
      request.IsFromDashboard() && caller.credentials.token_hash.empty() && caller.credentials.proxy_user.empty();
  if (!status.ok() && !signed_out)
    api_.gate.CountRefusal(caller, request.path.substr(request.path.rfind('/') + 1), status);
  return status;
}

// DNS rebinding cannot supply a token, a cookie or a signed link. With an access file, an unknown Host may therefore
// use these, and load the sign-in page. It never gets the permissions of anonymous, a certificate or a proxy's user.
absl::Status WebSite::CheckHost(const HttpRequest& request, Endpoint endpoint) const {
  absl::Status status = origins_.CheckHost(request);
  if (status.ok() || !api_.gate.controlled()) return status;
  const bool needs_token =
      (endpoint == Endpoint::kApi || endpoint == Endpoint::kResult || endpoint == Endpoint::kStream ||
       endpoint == Endpoint::kUpload || endpoint == Endpoint::kFile) &&
      request.method != "OPTIONS";
  // A request with a token is authenticated by that token alone.
  return needs_token && callers_.Identify(request).credentials.token_hash.empty() ? status : absl::OkStatus();
}

bool WebSite::StreamsBody(const HttpRequest& head) const {
  // A PUT is rejected before its body.
  return head.path.ends_with("/files") && (head.method == "POST" || head.method == "PUT") &&
         web::MatchRoute(head.path, prefix_).endpoint == Endpoint::kUpload;
}

void WebSite::Handle(const std::shared_ptr<Exchange>& exchange) {
  const HttpRequest& request = exchange->request;
  exchange->headers = {
      {"Cache-Control", "no-store"}, {"X-Content-Type-Options", "nosniff"}, {"Referrer-Policy", "same-origin"}};
  const web::RouteMatch match = web::MatchRoute(request.path, prefix_);
  exchange->route = match.label;
  if (match.endpoint == Endpoint::kProbe) return ServeProbe(match.argument, *exchange);
  if (const absl::Status status = CheckHost(request, match.endpoint); !status.ok()) {
    return RejectRequest(*exchange, "host_rejected", status);
  }
  if (!prefix_.empty() && request.path == prefix_ &&
      (match.endpoint == Endpoint::kOther || (match.endpoint == Endpoint::kUpload && request.method == "GET"))) {
    // The page names its files from its own folder.
    exchange->SetHeader("Location", prefix_ + "/");
    return exchange->Answer(307, "");
  }
  // A link is for everybody, in whichever page or mail it stands.
  if (match.endpoint == Endpoint::kLink) {
    exchange->SetHeader("Access-Control-Allow-Origin", "*");
    return ServeLink(api_, match.argument, exchange);
  }
  if (match.endpoint == Endpoint::kSignedFile) {
    exchange->SetHeader("Access-Control-Allow-Origin", "*");
    exchange->SetHeader("Access-Control-Expose-Headers", "*");
    return web::files::ServeFileLink(api_, match.argument, exchange);
  }
  if (match.endpoint == Endpoint::kSignedStream) return event_streams_.ServeLink(match.argument, exchange);
  exchange->SetHeader("Cross-Origin-Resource-Policy", "same-origin");
  exchange->SetHeader("X-Frame-Options", "DENY");
  if (match.endpoint == Endpoint::kSsoRedirect) return web::sso::RedirectToDashboard(match.argument, *exchange);
  // The dashboard's files load from any origin, so that the page can explain why its calls are rejected.
  if (match.endpoint != Endpoint::kDashboard) {
    const bool navigable = match.endpoint != Endpoint::kApi && match.endpoint != Endpoint::kUpload;
    const absl::Status status = origins_.CheckOrigin(request, navigable);
    if (!status.ok()) return RejectRequest(*exchange, "origin_rejected", status);
  }
  if (origins_.IsInvited(request)) Invite(*exchange);
  if (request.method == "OPTIONS") return exchange->Answer(204, "");
  const auto await_keys = callers_.PendingKeys(request);
  // When this function returns, the server clears the body and no longer counts it against its memory limit.
  constexpr size_t kWaitingBodyBytesMax = 1 << 20;
  const bool may_wait = request.body_state == HttpRequest::Body::kWhole && request.body.size() <= kWaitingBodyBytesMax;
  if (await_keys == nullptr || !may_wait) return Serve(match, exchange);
  await_keys([this, match, exchange, body = std::make_shared<std::string>(request.body)](const Credentials&) {
    exchange->Post([this, match, exchange, body] {
      exchange->request.body.swap(*body);
      Serve(match, exchange);
      exchange->request.body.swap(*body);
    });
  });
}

// Probes need no token and may use any Host, so the response gives no reason. HAProxy probes with OPTIONS.
void WebSite::ServeProbe(std::string_view name, Exchange& exchange) const {
  if (exchange.request.method != "OPTIONS" && !IsRead(exchange)) return;
  const Health health = health_();
  const bool ok = health.live && (name == "readyz" ? health.ready : health.not_serving.empty());
  const std::string state = name == "readyz" ? "ready" : "serving";
  exchange.AnswerText(ok ? 200 : 503, ok ? state : "not " + state);
}

void WebSite::Serve(const web::RouteMatch& match, const std::shared_ptr<Exchange>& exchange) {
  if (match.endpoint == Endpoint::kApi) return connect_.Handle(match.argument, exchange);
  if (match.endpoint == Endpoint::kSession) return sign_in_.Handle(exchange);
  if (match.endpoint == Endpoint::kSso) return provider_sign_in_.Handle(match.argument, exchange);
  if (match.endpoint == Endpoint::kResult) {
    return ServeResult(api_, match.argument, callers_.Identify(exchange->request), exchange);
  }
  if (match.endpoint == Endpoint::kStream) {
    return event_streams_.ServeTask(match.argument, callers_.Identify(exchange->request), exchange);
  }
  if (match.endpoint == Endpoint::kUpload) return uploads_.Serve(callers_.Identify(exchange->request), exchange);
  if (match.endpoint == Endpoint::kFile) {
    return web::files::ServeFile(api_, match.argument, match.task_file, callers_.Identify(exchange->request), exchange);
  }
  if (match.endpoint == Endpoint::kCallback) {
    return web::ServeCallback(api_, match.argument, callers_.Identify(exchange->request), exchange);
  }
  if (match.endpoint == Endpoint::kOpenApi) {
    if (!IsRead(*exchange)) return;
    if (openapi_.empty()) openapi_ = OpenApiDocument();
    exchange->SetHeader("Content-Type", "application/json");
    return AnswerResource(*exchange, openapi_);
  }
  if (match.endpoint == Endpoint::kDashboard && dashboard_.Serve(match.argument, *exchange)) return;
  exchange->AnswerText(404,
                       "404: not found. The dashboard is at / and the API description at /openapi.json. To serve them "
                       "under a path prefix, set web.url. Metrics are on a separate port (http.address).");
}

}  // namespace penstock::broker
