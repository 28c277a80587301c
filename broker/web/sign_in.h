#ifndef PENSTOCK_BROKER_WEB_SIGN_IN_H_
#define PENSTOCK_BROKER_WEB_SIGN_IN_H_

// Browsers sign in with a token and get a cookie for it. The cookie is not the token: it holds the token's hash and an
// end, signed by the broker. It opens only this port, and nothing once the token is taken out of the access file.

#include <memory>
#include <string>

#include "broker/api/api.h"
#include "broker/web/exchange.h"
#include "broker/web/web_options.h"

namespace penstock::broker {

class SignIn {
 public:
  SignIn(Api& api, const WebOptions& options, const WebUrl& url);

  // By the header Authorization, else by the cookie, else by the client's certificate.
  Caller CallerOf(const HttpRequest& request) const;
  // POST signs in, DELETE signs out.
  void Handle(const std::shared_ptr<Exchange>& exchange) const;

 private:
  std::string CookieName() const;
  std::string Cookie(const std::string& value, absl::Duration life) const;

  Api& api_;
  const bool secure_;
  const bool read_only_;
  // Cookies know no ports, so each broker of a host has a name of its own. Empty in a cluster without web.url, whose
  // brokers derive a common name from their signing key.
  const std::string url_hash_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_SIGN_IN_H_
