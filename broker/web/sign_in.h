#ifndef PENSTOCK_BROKER_WEB_SIGN_IN_H_
#define PENSTOCK_BROKER_WEB_SIGN_IN_H_

#include <memory>

#include "broker/api/api.h"
#include "broker/web/callers.h"
#include "broker/web/origin_guard.h"
#include "broker/web/server/exchange.h"
#include "broker/web/sso/session.h"

namespace penstock::broker {

// Serves /session: POST exchanges a token for a cookie, and DELETE revokes it. GET tells whether a cookie arrived, and
// lists the OpenID Connect providers.
class SignIn {
 public:
  // The references outlive it.
  SignIn(Api& api, const OriginGuard& origins, const web::Callers& callers)
      : api_(api), origins_(origins), callers_(callers) {}

  void Handle(const std::shared_ptr<Exchange>& exchange) const;
  // Responds with a session cookie for the caller's credentials, or with the reason for rejecting them.
  void StartSession(const std::shared_ptr<Exchange>& exchange, const Caller& caller,
                    web::sso::SignInMethod method) const;

 private:
  absl::Status CreateSession(const std::shared_ptr<Exchange>& exchange) const;
  void DeleteSession(const std::shared_ptr<Exchange>& exchange) const;

  Api& api_;
  const OriginGuard& origins_;
  const web::Callers& callers_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_SIGN_IN_H_
