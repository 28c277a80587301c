#ifndef PENSTOCK_BROKER_WEB_SSO_SESSION_H_
#define PENSTOCK_BROKER_WEB_SSO_SESSION_H_

// The part of a session cookie that describes a provider's user. It contains none of the provider's tokens.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/access/policy.h"

namespace penstock::broker::web::sso {

// Cookies contain these values.
enum class SignInMethod : uint8_t { kToken = 0, kCodeFlow = 1 };

// All sessions of a user have the same token_hash, which bounds that user's entries in the revocation list.
Credentials SessionCredentials(OidcIdentity identity);

// If the groups do not fit, only those that a rule names are kept. FailedPrecondition: even those do not fit.
absl::StatusOr<std::string> EncodeSession(const AccessPolicy& policy, const OidcIdentity& identity,
                                          SignInMethod method);
// Absent: the session has expired, or the settings that admitted it have changed.
std::optional<Credentials> DecodeSession(const AccessPolicy& policy, std::string_view bytes, absl::Time started,
                                         absl::Time now);

}  // namespace penstock::broker::web::sso

#endif  // PENSTOCK_BROKER_WEB_SSO_SESSION_H_
