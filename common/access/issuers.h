#ifndef PENSTOCK_COMMON_ACCESS_ISSUERS_H_
#define PENSTOCK_COMMON_ACCESS_ISSUERS_H_

// The OpenID Connect issuers of the access file, and the callers that they authenticate (docs/operations/oidc.md).

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace penstock {

struct AccessRule;
struct YamlNode;

// The names of token owners, proxy users and issuers have no colon, so no two kinds of principal can collide.
inline constexpr std::string_view kOidcUserPrefix = "oidc:";
inline constexpr std::string_view kOidcGroupPrefix = "group:";

inline constexpr absl::Duration kSessionLifetimeMax = absl::Hours(12);

// The dashboard's registration with a provider.
struct SignInClient {
  std::string client_id;
  std::string client_secret_file;   // empty: a public client
  std::vector<std::string> scopes;  // always with "openid"
  std::string label;                // of the button
  absl::Duration session_lifetime = kSessionLifetimeMax;

  friend bool operator==(const SignInClient&, const SignInClient&) = default;
};

// Where an issuer publishes its keys.
struct IssuerEndpoint {
  std::string url;         // equals the claim `iss`
  std::string jwks_url;    // empty: from discovery
  std::string ca_file;     // empty: the system's CAs
  std::string token_file;  // a bearer token for discovery and keys; empty: none

  friend bool operator==(const IssuerEndpoint&, const IssuerEndpoint&) = default;
};

struct Issuer {
  std::string name;
  IssuerEndpoint endpoint;
  std::vector<std::string> audiences;  // of bearer tokens; empty: only for sign-in
  std::string user_claim = "sub";      // a name or a JSON pointer
  std::string groups_claim = "groups";
  std::optional<SignInClient> sign_in;
  // Covers the settings that give a principal's name its meaning. Equal on all brokers.
  uint64_t fingerprint = 0;

  // The settings that decide which tokens are trusted, on one line.
  std::string Describe() const;
  friend bool operator==(const Issuer&, const Issuer&) = default;
};

// A caller that an issuer has authenticated.
struct OidcIdentity {
  std::string issuer;  // Issuer::name
  uint64_t issuer_fingerprint = 0;
  std::string user;
  std::vector<std::string> groups;  // as in the claim
  absl::Time expiry;
  // Becomes true when the token must be verified again, because a key or a setting has changed. May be null.
  std::shared_ptr<const std::atomic<bool>> stale = nullptr;
  // Optional: the result of AccessPolicy::RulesOf for the policy with this ID.
  std::shared_ptr<const std::vector<AccessRule>> rules = nullptr;
  uint64_t policy_id = 0;

  std::string Principal() const;                             // "oidc:ISSUER:USER"
  std::string GroupPrincipal(std::string_view group) const;  // "group:ISSUER:GROUP"
};

// `list` is the value of the key `issuers`, or null.
absl::StatusOr<std::vector<Issuer>> ReadIssuers(const YamlNode* list);

bool IsOidcPrincipal(std::string_view who);
// InvalidArgument: the user or group is malformed.
absl::Status CheckOidcPrincipal(std::string_view who);
// The ISSUER part of a user or group.
std::string_view IssuerNameOf(std::string_view who);

// Whether the URL uses HTTPS, or HTTP to a loopback address.
bool IsSecureUrl(std::string_view url);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_ACCESS_ISSUERS_H_
