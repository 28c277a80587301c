#include "broker/oidc/claims.h"

#include <algorithm>

#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "broker/oidc/jwt.h"
#include "common/access/policy.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::oidc {
namespace {

constexpr absl::Duration kClockSkew = absl::Minutes(1);
constexpr double kEndOfYear9999 = 253'402'300'799;

// `name` is a member or a JSON pointer through objects. Null: the claim is absent.
const nlohmann::json* FindClaim(const nlohmann::json& claims, const std::string& name) {
  if (!name.starts_with('/')) return claims.contains(name) ? &claims[name] : nullptr;
  const nlohmann::json* value = &claims;
  for (const absl::string_view step : absl::StrSplit(ToAbsl(name).substr(1), '/')) {
    const auto found = value->find(absl::StrReplaceAll(step, {{"~1", "/"}, {"~0", "~"}}));
    if (found == value->end()) return nullptr;
    value = &*found;
  }
  return value;
}

// Reads a string, or the strings of an array.
std::vector<std::string> ClaimStrings(const nlohmann::json& claims, const std::string& name) {
  std::vector<std::string> strings;
  const nlohmann::json* claim = FindClaim(claims, name);
  if (claim == nullptr || claim->is_object()) return strings;
  for (const nlohmann::json& item : *claim) {  // a scalar iterates over itself
    if (item.is_string()) strings.push_back(item.get<std::string>());
  }
  return strings;
}

absl::StatusOr<absl::Time> ClaimTime(const nlohmann::json& claims, const std::string& name) {
  const nlohmann::json* claim = FindClaim(claims, name);
  if (claim == nullptr || !claim->is_number() || claim->get<double>() < 0 || claim->get<double>() > kEndOfYear9999) {
    return absl::UnauthenticatedError(fmt::format("the JWT's claim '{}' must be a time in Unix seconds", name));
  }
  return absl::UnixEpoch() + absl::Seconds(claim->get<double>());
}

absl::Status UnknownIssuer(const nlohmann::json& claims) {
  return absl::UnauthenticatedError(
      fmt::format("the JWT's issuer '{}' is not trusted; it must equal an issuer's url in the access file",
                  Excerpt(StringMember(claims, "iss"))));
}

// Some providers omit the claim, and some send a string.
bool IsEmailUnverified(const nlohmann::json& claims) {
  const nlohmann::json* verified = FindClaim(claims, "email_verified");
  if (verified == nullptr) return false;
  return verified->is_boolean() ? !verified->get<bool>() : StringMember(claims, "email_verified") != "true";
}

bool IsNamedByEmail(const Issuer& issuer, const nlohmann::json& claims) {
  const nlohmann::json* user = FindClaim(claims, issuer.user_claim);
  return user != nullptr && user == FindClaim(claims, "email");
}

// Amazon Cognito's tokens for client credentials have no `aud`, so their client is the audience. Those that a client
// holds for a user have another subject, and may be meant for any API.
std::vector<std::string> BearerAudiences(const nlohmann::json& claims) {
  const std::string client = StringMember(claims, "client_id");
  const bool is_cognito_service = !claims.contains("aud") && StringMember(claims, "token_use") == "access" &&
                                  !client.empty() && client == StringMember(claims, "sub");
  return is_cognito_service ? std::vector{client} : ClaimStrings(claims, "aud");
}

absl::Status CheckAudience(const std::vector<std::string>& named, const std::vector<std::string>& audiences) {
  if (std::find_first_of(named.begin(), named.end(), audiences.begin(), audiences.end()) != named.end()) {
    return absl::OkStatus();
  }
  return absl::UnauthenticatedError(
      fmt::format("the JWT's audience '{}' is not accepted; request a token for an audience in the access file",
                  Excerpt(fmt::format("{}", fmt::join(named, ", ")))));
}

}  // namespace

absl::Status CheckIssuerAndAudience(const nlohmann::json& claims, const std::string& url,
                                    const std::vector<std::string>& audiences) {
  if (StringMember(claims, "iss") != url) return UnknownIssuer(claims);
  return CheckAudience(ClaimStrings(claims, "aud"), audiences);
}

absl::StatusOr<const Issuer*> SelectIssuer(const std::vector<Issuer>& issuers, const nlohmann::json& claims) {
  const std::string url = StringMember(claims, "iss");
  absl::Status status = UnknownIssuer(claims);
  for (const Issuer& issuer : issuers) {
    if (issuer.endpoint.url != url) continue;
    status = CheckAudience(BearerAudiences(claims), issuer.audiences);
    if (status.ok()) return &issuer;
  }
  return status;
}

absl::Status CheckNotExpired(const nlohmann::json& claims, absl::Time now) {
  ASSIGN_OR_RETURN(const absl::Time expiry, ClaimTime(claims, "exp"));
  return now < expiry ? absl::OkStatus() : TokenExpiredError(expiry);
}

absl::Status CheckNotBefore(const nlohmann::json& claims, absl::Time now) {
  if (!claims.contains("nbf")) return absl::OkStatus();
  ASSIGN_OR_RETURN(const absl::Time start, ClaimTime(claims, "nbf"));
  if (start <= now + kClockSkew) return absl::OkStatus();
  return absl::UnauthenticatedError("the JWT is not valid yet; compare the clocks of the broker and the issuer");
}

absl::StatusOr<OidcIdentity> IdentityOf(const Issuer& issuer, const nlohmann::json& claims) {
  const nlohmann::json* user = FindClaim(claims, issuer.user_claim);
  if (user == nullptr || !user->is_string()) {
    return absl::UnauthenticatedError(
        fmt::format("the JWT has no string claim '{}'; check the issuer's user_claim", Excerpt(issuer.user_claim)));
  }
  if (IsNamedByEmail(issuer, claims) && IsEmailUnverified(claims)) {
    return absl::UnauthenticatedError("the issuer has not verified this email address (email_verified)");
  }
  OidcIdentity identity;
  identity.issuer = issuer.name;
  identity.issuer_fingerprint = issuer.fingerprint;
  identity.user = user->get<std::string>();
  if (const absl::Status valid = CheckOidcPrincipal(identity.Principal()); !valid.ok()) {
    return absl::UnauthenticatedError(valid.message());
  }
  identity.groups = ClaimStrings(claims, issuer.groups_claim);
  ASSIGN_OR_RETURN(identity.expiry, ClaimTime(claims, "exp"));
  return identity;
}

bool HasGroupsClaim(const Issuer& issuer, const nlohmann::json& claims) {
  return FindClaim(claims, issuer.groups_claim) != nullptr;
}

bool LacksEmailVerified(const Issuer& issuer, const nlohmann::json& claims) {
  return IsNamedByEmail(issuer, claims) && !claims.contains("email_verified");
}

std::string ExplainGroupOverage(const Issuer& issuer, const nlohmann::json& claims) {
  const nlohmann::json* omitted = FindClaim(claims, "_claim_names");
  if (omitted == nullptr || !HasGroupsClaim(issuer, *omitted) || HasGroupsClaim(issuer, claims)) return "";
  return "The provider sent an overage claim (_claim_names) instead of the groups, as Microsoft Entra ID does above "
         "200 groups; assign app roles, and set the issuer's groups_claim to 'roles'";
}

}  // namespace penstock::broker::oidc
