#ifndef PENSTOCK_BROKER_WEB_SSO_PROVIDER_SIGN_IN_H_
#define PENSTOCK_BROKER_WEB_SSO_PROVIDER_SIGN_IN_H_

#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>

#include "broker/api/api.h"
#include "broker/web/callers.h"
#include "broker/web/origin_guard.h"
#include "broker/web/sign_in.h"
#include "nlohmann/json_fwd.hpp"

namespace penstock::broker::web::sso {

inline constexpr std::string_view kStartPath = "oidc-start";
inline constexpr std::string_view kRedirectPath = "oidc/callback/";
// It has no slash, because a cookie applies to the directory of the URL that set it.
inline constexpr std::string_view kFinishPath = "oidc-finish";

struct Attempt;
struct SignedInUser;

// Passes a provider's response on to the dashboard. This changes nothing, so any site may send the browser here.
void RedirectToDashboard(std::string_view issuer, Exchange& exchange);

// Signs users in through an OpenID Connect provider:
//   1. The page posts to kStartPath, keeps the returned secret, and opens the returned URL.
//   2. The provider redirects to kRedirectPath, which redirects to the page.
//   3. The page posts the secret and the provider's response to kFinishPath, which sets the session cookie.
// Used by the web server's thread. The references outlive it.
class ProviderSignIn {
 public:
  // `web_url` is empty unless the option web.url is set.
  ProviderSignIn(Api& api, const OriginGuard& origins, const Callers& callers, const SignIn& sign_in,
                 std::string web_url);

  // `path` is kStartPath or kFinishPath.
  void Handle(std::string_view path, const std::shared_ptr<Exchange>& exchange);
  // Cancels the requests to providers and waits for them. Call it after the web server has stopped.
  void Stop();

 private:
  absl::StatusOr<Attempt> ReadAttempt(const HttpRequest& request, const nlohmann::json& body) const;
  void Start(const std::shared_ptr<Exchange>& exchange, Attempt attempt, bool reauthenticate);
  void Finish(const std::shared_ptr<Exchange>& exchange, Attempt attempt, nlohmann::json body);
  void Admit(const std::shared_ptr<Exchange>& exchange, const Issuer& issuer, SignedInUser user) const;
  void RunInBackground(const std::shared_ptr<Exchange>& exchange, std::function<absl::Status()> work);
  void Fail(Exchange& exchange, const absl::Status& status);

  Api& api_;
  const OriginGuard& origins_;
  const Callers& callers_;
  const SignIn& sign_in_;
  const std::string web_url_;
  absl::Duration next_warning_;  // in elapsed time
  std::stop_source stop_;
  std::unique_ptr<ReadPool> threads_;  // created for the first sign-in
};

}  // namespace penstock::broker::web::sso

#endif  // PENSTOCK_BROKER_WEB_SSO_PROVIDER_SIGN_IN_H_
