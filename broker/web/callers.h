#ifndef PENSTOCK_BROKER_WEB_CALLERS_H_
#define PENSTOCK_BROKER_WEB_CALLERS_H_

#include <functional>
#include <string>

#include "broker/api/api.h"
#include "broker/web/origin_guard.h"
#include "broker/web/server/exchange.h"
#include "broker/web/trusted_proxies.h"
#include "broker/web/web_options.h"

namespace penstock::broker::web {

// Determines who sent a request, and at which URL. The references outlive it.
class Callers {
 public:
  Callers(const Api& api, const OriginGuard& origins, const WebOptions& options, const WebUrl& url);

  // Uses a token, else the session cookie, else the user of a trusted proxy, else the client certificate.
  Caller Identify(const HttpRequest& request) const;
  // Credentials::await_keys of the request's token.
  std::function<void(const Credentials::Resume&)> PendingKeys(const HttpRequest& request) const;
  bool UsesHttps(const HttpRequest& request) const;
  // The port's URL according to the request's Host. Empty if web.url is set, or the request has no usable Host.
  std::string RequestedUrl(const HttpRequest& request) const;

 private:
  Credentials ReadCredentials(const HttpRequest& request) const;
  Credentials ReadAmbientCredentials(const HttpRequest& request) const;
  bool IsValid(const Credentials& credentials) const;

  const Api& api_;
  const OriginGuard& origins_;
  const TrustedProxies proxies_;
  const bool read_only_;
  const bool has_url_;
  const bool url_is_https_;
};

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_CALLERS_H_
