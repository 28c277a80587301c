#ifndef PENSTOCK_BROKER_WEB_WEB_SITE_H_
#define PENSTOCK_BROKER_WEB_WEB_SITE_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <string>

#include "broker/api/api.h"
#include "broker/monitoring/http_server.h"
#include "broker/web/callers.h"
#include "broker/web/connect.h"
#include "broker/web/dashboard.h"
#include "broker/web/files/uploads.h"
#include "broker/web/origin_guard.h"
#include "broker/web/output/event_streams.h"
#include "broker/web/routes.h"
#include "broker/web/sign_in.h"
#include "broker/web/sso/provider_sign_in.h"
#include "broker/web/web_options.h"

namespace penstock::broker {

// All that the web port answers:
//   /penstock.v1.SERVICE/METHOD   the API, by the Connect protocol
//   /openapi.json                 its description
//   /tasks/ID/result, /links/...  results
//   /tasks/ID/stream, /streams/   output streams
//   /files                        uploads
//   /tasks/ID/files/, /downloads/ files
//   /callbacks/...                outcomes of pushed tasks
//   /session                      sign-in and sign-out of browsers
//   /oidc-..., /oidc/...          sign-in through an OpenID Connect provider
//   /readyz, /servingz            health checks for load balancers
//   / and its files               the dashboard
// Each also below the path of the port's URL. Of the web server's thread; `api` outlives that.
class WebSite {
 public:
  WebSite(Api& api, const WebOptions& options, const WebUrl& url, size_t message_bytes_max, size_t connections_max,
          std::function<Health()> health);

  // See WebServer::Serve.
  bool StreamsBody(const HttpRequest& head) const;
  void Handle(const std::shared_ptr<Exchange>& exchange);
  // Call it after the web server has stopped.
  void Stop() { provider_sign_in_.Stop(); }

 private:
  absl::Status CheckHost(const HttpRequest& request, web::Endpoint endpoint) const;
  absl::Status Authenticate(const HttpRequest& request) const;
  void ServeProbe(std::string_view name, Exchange& exchange) const;
  void Serve(const web::RouteMatch& match, const std::shared_ptr<Exchange>& exchange);

  Api& api_;
  const std::string prefix_;
  const OriginGuard origins_;
  const web::Callers callers_;
  const SignIn sign_in_;
  web::sso::ProviderSignIn provider_sign_in_;
  ConnectHandler connect_;
  web::EventStreams event_streams_;
  const web::files::Uploads uploads_;
  Dashboard dashboard_;
  const std::function<Health()> health_;
  std::string openapi_;  // once it was asked for
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_WEB_SITE_H_
