#ifndef PENSTOCK_BROKER_WEB_WEB_SITE_H_
#define PENSTOCK_BROKER_WEB_WEB_SITE_H_

#include <cstddef>
#include <memory>
#include <string>

#include "broker/api/api.h"
#include "broker/web/connect.h"
#include "broker/web/dashboard.h"
#include "broker/web/origin_guard.h"
#include "broker/web/sign_in.h"
#include "broker/web/web_options.h"

namespace penstock::broker {

// All that the web port answers:
//   /penstock.v1.SERVICE/METHOD   the API, by the Connect protocol
//   /openapi.json                 its description
//   /tasks/ID/result, /links/...  results
//   /session                      sign-in and sign-out of browsers
//   / and its files               the dashboard
// Each also below the path of the port's URL. Of the web server's thread; `api` outlives that.
class WebSite {
 public:
  WebSite(Api& api, const WebOptions& options, const WebUrl& url, size_t message_bytes_max);

  void Handle(const std::shared_ptr<Exchange>& exchange);

 private:
  void Route(std::string_view path, const std::shared_ptr<Exchange>& exchange);

  Api& api_;
  const std::string prefix_;
  const OriginGuard origins_;
  const SignIn sign_in_;
  ConnectHandler connect_;
  Dashboard dashboard_;
  std::string openapi_;  // once it was asked for
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_WEB_SITE_H_
