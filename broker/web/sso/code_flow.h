#ifndef PENSTOCK_BROKER_WEB_SSO_CODE_FLOW_H_
#define PENSTOCK_BROKER_WEB_SSO_CODE_FLOW_H_

#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "broker/oidc/backend.h"
#include "broker/oidc/verifier.h"
#include "common/access/issuers.h"
#include "nlohmann/json.hpp"

namespace penstock::broker::web::sso {

// One attempt to sign in. The browser tab keeps the secret, from which the state, the nonce and the PKCE verifier are
// derived. Brokers store nothing, so any of them can finish an attempt.
struct Attempt {
  Issuer issuer;  // has sign_in
  std::string redirect_uri;
  std::string secret;
};

struct SignedInUser {
  OidcIdentity identity;
  std::string groups_problem;  // a sentence on why the user's groups are unknown; empty: they are known
};

// OpenID Connect's authorization code flow with PKCE. Its methods block. Errors are written for the user who signs in.
class CodeFlow {
 public:
  CodeFlow(oidc::Verifier& verifier, Attempt attempt, std::stop_token stop)
      : verifier_(verifier), attempt_(std::move(attempt)), client_(*attempt_.issuer.sign_in), stop_(std::move(stop)) {}

  // `reauthenticate` asks the provider to show its login page even if it has a session.
  absl::StatusOr<std::string> AuthorizationUrl(bool reauthenticate) const;
  // `response` has the query parameters of the provider's redirect.
  absl::StatusOr<SignedInUser> Finish(const nlohmann::json& response) const;

 private:
  std::string Derive(std::string_view purpose) const;
  absl::Status ProviderUnavailable(std::string_view cause) const;
  absl::StatusOr<oidc::FetchResponse> Fetch(oidc::FetchRequest request) const;
  absl::StatusOr<nlohmann::json> Discover() const;
  absl::Status CheckResponse(const nlohmann::json& response) const;
  absl::StatusOr<nlohmann::json> RedeemCode(const nlohmann::json& discovery, const std::string& code) const;
  absl::StatusOr<nlohmann::json> FetchUserInfo(const nlohmann::json& discovery, const std::string& access_token) const;
  absl::StatusOr<SignedInUser> UserOf(const nlohmann::json& claims, const absl::Status& user_info) const;

  oidc::Verifier& verifier_;
  const Attempt attempt_;
  const SignInClient client_;
  const std::stop_token stop_;
};

}  // namespace penstock::broker::web::sso

#endif  // PENSTOCK_BROKER_WEB_SSO_CODE_FLOW_H_
