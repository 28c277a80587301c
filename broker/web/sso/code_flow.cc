#include "broker/web/sso/code_flow.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "broker/oidc/claims.h"
#include "broker/oidc/jwt.h"
#include "common/crypto/digest.h"
#include "common/percent_encoding.h"
#include "common/secret_file.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::web::sso {
namespace {

using oidc::StringMember;
using FormFields = std::vector<std::pair<std::string_view, std::string>>;

std::string EncodeForm(const FormFields& fields) {
  std::string form;
  for (const auto& [name, value] : fields) {
    form += fmt::format("{}{}={}", form.empty() ? "" : "&", name, PercentEncode(value));
  }
  return form;
}

// Formats an OAuth error response for one line of a page or log.
std::string DescribeOAuthError(const nlohmann::json& response) {
  std::string text = StringMember(response, "error");
  if (const std::string more = StringMember(response, "error_description"); !more.empty()) text += ": " + more;
  std::ranges::replace_if(
      text, [](unsigned char c) { return !absl::ascii_isprint(c); }, ' ');
  return text.empty() ? "no details" : text.substr(0, 300);
}

absl::StatusOr<std::string> EndpointUrl(const nlohmann::json& discovery, const char* name) {
  std::string url = StringMember(discovery, name);
  if (IsSecureUrl(url)) return url;
  return absl::FailedPreconditionError(fmt::format("the provider's discovery document has no HTTPS URL in {}", name));
}

bool SupportsAuthMethod(const nlohmann::json& discovery, const char* method) {
  const auto methods = discovery.find("token_endpoint_auth_methods_supported");
  return methods != discovery.end() && std::find(methods->begin(), methods->end(), method) != methods->end();
}

}  // namespace

// The redirect URI names the issuer, so one provider's response never matches an attempt with another.
std::string CodeFlow::Derive(std::string_view purpose) const {
  return absl::WebSafeBase64Escape(HmacSha256(attempt_.secret, {purpose, " ", attempt_.redirect_uri}));
}

absl::Status CodeFlow::ProviderUnavailable(std::string_view cause) const {
  return absl::UnavailableError(
      fmt::format("the broker cannot reach {}; try again later, or use a token ({})", client_.label, cause));
}

absl::StatusOr<oidc::FetchResponse> CodeFlow::Fetch(oidc::FetchRequest request) const {
  request.ca_file = attempt_.issuer.endpoint.ca_file;
  absl::StatusOr<oidc::FetchResponse> response = oidc::ProcessBackend().fetch(request, stop_);
  if (!response.ok()) return ProviderUnavailable(ToStd(response.status().message()));
  if (response->status >= 500 || response->status == 429) {
    return ProviderUnavailable(fmt::format("HTTP {}", response->status));
  }
  return response;
}

absl::StatusOr<nlohmann::json> CodeFlow::Discover() const {
  absl::StatusOr<nlohmann::json> discovery = verifier_.Discover(attempt_.issuer);
  if (!discovery.ok()) return ProviderUnavailable(ToStd(discovery.status().message()));
  return discovery;
}

absl::StatusOr<std::string> CodeFlow::AuthorizationUrl(bool reauthenticate) const {
  // Discovery is cached. Without this request, an outage would leave the user on the browser's error page.
  const std::string base(absl::StripSuffix(attempt_.issuer.endpoint.url, "/"));
  RETURN_IF_ERROR(Fetch({.url = base + "/.well-known/openid-configuration"}).status());
  ASSIGN_OR_RETURN(const nlohmann::json discovery, Discover());
  ASSIGN_OR_RETURN(const std::string url, EndpointUrl(discovery, "authorization_endpoint"));
  FormFields query = {{"response_type", "code"},
                      {"client_id", client_.client_id},
                      {"redirect_uri", attempt_.redirect_uri},
                      {"scope", absl::StrJoin(client_.scopes, " ")},
                      {"state", Derive("state")},
                      {"nonce", Derive("nonce")},
                      {"code_challenge", absl::WebSafeBase64Escape(Sha256(Derive("verifier")))},
                      {"code_challenge_method", "S256"}};
  if (reauthenticate) query.emplace_back("prompt", "login");
  return url + (url.find('?') == std::string::npos ? "?" : "&") + EncodeForm(query);
}

absl::Status CodeFlow::CheckResponse(const nlohmann::json& response) const {
  if (attempt_.secret.empty() || !ConstantTimeEquals(StringMember(response, "state"), Derive("state"))) {
    return absl::UnauthenticatedError("this sign-in was not started in this tab, or was already used; sign in again");
  }
  if (response.contains("iss") && StringMember(response, "iss") != attempt_.issuer.endpoint.url) {
    return absl::UnauthenticatedError(fmt::format("the response is from another issuer than {}", client_.label));
  }
  if (response.contains("error") || StringMember(response, "code").empty()) {
    return absl::UnauthenticatedError(
        fmt::format("{} did not sign you in ({})", client_.label, DescribeOAuthError(response)));
  }
  return absl::OkStatus();
}

absl::StatusOr<nlohmann::json> CodeFlow::RedeemCode(const nlohmann::json& discovery, const std::string& code) const {
  oidc::FetchRequest request;
  ASSIGN_OR_RETURN(request.url, EndpointUrl(discovery, "token_endpoint"));
  FormFields form = {{"grant_type", "authorization_code"},
                     {"code", code},
                     {"redirect_uri", attempt_.redirect_uri},
                     {"code_verifier", Derive("verifier")}};
  if (!client_.client_secret_file.empty()) {
    ASSIGN_OR_RETURN(const std::string secret,
                     ReadSecretFile(client_.client_secret_file, "sign_in.client_secret_file"));
    if (SupportsAuthMethod(discovery, "client_secret_post") && !SupportsAuthMethod(discovery, "client_secret_basic")) {
      form.emplace_back("client_secret", secret);
    } else {
      request.headers.push_back("Authorization: Basic " +
                                absl::Base64Escape(PercentEncode(client_.client_id) + ":" + PercentEncode(secret)));
    }
  }
  if (request.headers.empty()) form.emplace_back("client_id", client_.client_id);
  request.form = EncodeForm(form);
  ASSIGN_OR_RETURN(const oidc::FetchResponse response, Fetch(std::move(request)));
  nlohmann::json tokens = oidc::ParseObject(response.body);
  if (response.status == 200 && !StringMember(tokens, "id_token").empty()) {
    return absl::StatusOr<nlohmann::json>(absl::in_place, std::move(tokens));
  }
  if (StringMember(tokens, "error") == "invalid_grant") {
    return absl::UnauthenticatedError(
        fmt::format("{} rejected the authorization code, which may have expired; sign in again ({})", client_.label,
                    DescribeOAuthError(tokens)));
  }
  return absl::FailedPreconditionError(fmt::format(
      "{} issued no ID token; ask your administrator to check client_id and client_secret_file (HTTP {}, {})",
      client_.label, response.status, DescribeOAuthError(tokens)));
}

absl::StatusOr<nlohmann::json> CodeFlow::FetchUserInfo(const nlohmann::json& discovery,
                                                       const std::string& access_token) const {
  ASSIGN_OR_RETURN(const std::string url, EndpointUrl(discovery, "userinfo_endpoint"));
  if (!std::ranges::all_of(access_token, [](unsigned char c) { return absl::ascii_isprint(c); })) {
    return absl::UnauthenticatedError(fmt::format("{} issued a malformed access token", client_.label));
  }
  const oidc::FetchRequest request = {.url = url, .headers = {"Authorization: Bearer " + access_token}};
  ASSIGN_OR_RETURN(const oidc::FetchResponse response, Fetch(request));
  nlohmann::json info = oidc::ParseObject(response.body);
  if (response.status != 200 || !info.is_object()) {
    return absl::FailedPreconditionError(
        fmt::format("the UserInfo endpoint of {} returned no JSON claims (HTTP {})", client_.label, response.status));
  }
  return absl::StatusOr<nlohmann::json>(absl::in_place, std::move(info));
}

// `user_info` is the error of a request for the claims that the ID token lacks. No rule denies anything, so missing
// groups only reduce the user's permissions. A missing email_verified, however, might have been false.
absl::StatusOr<SignedInUser> CodeFlow::UserOf(const nlohmann::json& claims, const absl::Status& user_info) const {
  const Issuer& issuer = attempt_.issuer;
  const auto missing = [&user_info](std::string_view claim) {
    return fmt::format("lacks the claim '{}', and {}", claim, ToStd(user_info.message()));
  };
  absl::StatusOr<OidcIdentity> identity = oidc::IdentityOf(issuer, claims);
  if (!user_info.ok() && (!identity.ok() || oidc::LacksEmailVerified(issuer, claims))) {
    const std::string problem =
        identity.ok() ? "the ID token " + missing("email_verified")
                      : fmt::format("{}; also, {}", ToStd(identity.status().message()), ToStd(user_info.message()));
    return absl::Status(user_info.code(), problem);
  }
  RETURN_IF_ERROR(identity.status());
  SignedInUser user = {*std::move(identity), oidc::ExplainGroupOverage(issuer, claims)};
  if (user.groups_problem.empty() && !user_info.ok()) {
    user.groups_problem = "The ID token " + missing(issuer.groups_claim);
  }
  return user;
}

absl::StatusOr<SignedInUser> CodeFlow::Finish(const nlohmann::json& response) const {
  RETURN_IF_ERROR(CheckResponse(response));
  ASSIGN_OR_RETURN(const nlohmann::json discovery, Discover());
  ASSIGN_OR_RETURN(const nlohmann::json tokens, RedeemCode(discovery, StringMember(response, "code")));
  ASSIGN_OR_RETURN(nlohmann::json claims, verifier_.VerifyIdToken(attempt_.issuer, StringMember(tokens, "id_token")));
  if (!ConstantTimeEquals(StringMember(claims, "nonce"), Derive("nonce"))) {
    return absl::UnauthenticatedError("the ID token's nonce belongs to another sign-in; sign in again");
  }
  // Many providers send the email address and the groups only from the UserInfo endpoint.
  const bool complete = oidc::IdentityOf(attempt_.issuer, claims).ok() && oidc::HasGroupsClaim(attempt_.issuer, claims);
  if (complete || !discovery.contains("userinfo_endpoint")) return UserOf(claims, absl::OkStatus());
  const absl::StatusOr<nlohmann::json> info = FetchUserInfo(discovery, StringMember(tokens, "access_token"));
  if (!info.ok()) return UserOf(claims, info.status());
  if (StringMember(*info, "sub") != StringMember(claims, "sub")) {
    return absl::UnauthenticatedError("the UserInfo response and the ID token describe different users");
  }
  for (const auto& claim : info->items()) claims.emplace(claim.key(), claim.value());  // the ID token takes precedence
  return UserOf(claims, absl::OkStatus());
}

}  // namespace penstock::broker::web::sso
