#ifndef PENSTOCK_BROKER_WEB_TRUSTED_PROXIES_H_
#define PENSTOCK_BROKER_WEB_TRUSTED_PROXIES_H_

#include <string>
#include <string_view>
#include <vector>

#include "broker/web/server/exchange.h"
#include "broker/web/web_options.h"
#include "common/subnet.h"

namespace penstock::broker::web {

// Reads the headers that count only on a connection from web.trusted_proxies.
class TrustedProxies {
 public:
  // REQUIRES: the options are valid.
  explicit TrustedProxies(const WebOptions& options);

  // The rightmost address in X-Forwarded-For that is not a trusted proxy. A client can forge the entries before it.
  std::string ClientAddress(const HttpRequest& request) const;
  // The value of web.user_header, or empty. Repeated headers are joined, which yields an invalid name.
  std::string User(const HttpRequest& request) const;
  // The scheme that the client used: "http", "https", or empty if neither the browser nor a proxy tells.
  std::string_view ClientScheme(const HttpRequest& request) const;

 private:
  bool IsTrusted(const std::string& address) const;

  std::vector<Subnet> subnets_;
  const std::string user_header_;
};

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_TRUSTED_PROXIES_H_
