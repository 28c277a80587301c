#ifndef PENSTOCK_BROKER_WEB_SESSION_COOKIES_H_
#define PENSTOCK_BROKER_WEB_SESSION_COOKIES_H_

// The dashboard's session cookie. It holds a token's hash and an expiry time, signed by the broker. It is valid only
// on the web port, and only while the token is. For a provider's user it holds the identity instead of a hash.

#include <string>
#include <vector>

#include "broker/api/api.h"
#include "broker/web/server/exchange.h"
#include "broker/web/sso/session.h"

namespace penstock::broker::web {

// The request's cookies that this broker signed and that are neither expired nor revoked. The one that was issued for
// the request's Host comes first.
std::vector<Credentials> ReadSessionCookies(const Api& api, const HttpRequest& request);

// Values for Set-Cookie.
absl::StatusOr<std::string> NewSessionCookie(const Api& api, const HttpRequest& request, const Pass& pass,
                                             sso::SignInMethod method, bool secure);
std::string ExpiredSessionCookie(const Api& api, const HttpRequest& request, bool secure);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_SESSION_COOKIES_H_
