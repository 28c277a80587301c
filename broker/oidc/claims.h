#ifndef PENSTOCK_BROKER_OIDC_CLAIMS_H_
#define PENSTOCK_BROKER_OIDC_CLAIMS_H_

// Interprets the claims of a token. All errors are Unauthenticated.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/access/issuers.h"
#include "nlohmann/json_fwd.hpp"

namespace penstock::broker::oidc {

absl::Status CheckIssuerAndAudience(const nlohmann::json& claims, const std::string& url,
                                    const std::vector<std::string>& audiences);
// The first issuer that accepts a bearer token's `iss` and audience.
absl::StatusOr<const Issuer*> SelectIssuer(const std::vector<Issuer>& issuers, const nlohmann::json& claims);

absl::Status CheckNotExpired(const nlohmann::json& claims, absl::Time now);
// Allows the issuer's clock to be a minute ahead.
absl::Status CheckNotBefore(const nlohmann::json& claims, absl::Time now);

// Requires verified claims. The identity may have expired.
absl::StatusOr<OidcIdentity> IdentityOf(const Issuer& issuer, const nlohmann::json& claims);

bool HasGroupsClaim(const Issuer& issuer, const nlohmann::json& claims);
// Whether an email address names the user, and the claims do not say whether it is verified.
bool LacksEmailVerified(const Issuer& issuer, const nlohmann::json& claims);
// A sentence for the user if the issuer has replaced the groups with an overage claim. Otherwise empty.
std::string ExplainGroupOverage(const Issuer& issuer, const nlohmann::json& claims);

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_CLAIMS_H_
