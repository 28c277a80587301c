#ifndef PENSTOCK_BROKER_OIDC_VERIFIER_H_
#define PENSTOCK_BROKER_OIDC_VERIFIER_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/oidc/token_cache.h"
#include "common/access/policy.h"
#include "common/mutex.h"
#include "nlohmann/json_fwd.hpp"

namespace penstock::broker::oidc {

class Provider;

// A JSON object in Base64 starts with 'e'.
inline bool LooksLikeJwt(std::string_view token) {
  return token.starts_with('e') && token.find('.') != std::string_view::npos;
}

// InvalidArgument: the policy has issuers, but this program was built without OpenID Connect.
absl::Status CheckSupported(const AccessPolicy& policy);
// InvalidArgument: a file that an issuer names is unreadable.
absl::Status CheckIssuerFiles(const Issuer& issuer);

// Verifies the tokens of the access file's issuers. Thread-safe.
class Verifier {
 public:
  // `reload` calls Configure if the access file has changed. It runs before a token is rejected.
  explicit Verifier(std::function<void()> reload) : reload_(std::move(reload)) {}
  ~Verifier() { Stop(); }

  // Call it first, and after each change. It does not wait for the network. Requires CheckSupported.
  void Configure(std::shared_ptr<const AccessPolicy> policy);
  // Ends all fetches, and resumes the calls that wait for them. Known keys remain usable.
  void Stop();

  // Sets the token's hash, and its identity or error. It does not block; see Credentials::await_keys.
  void Authenticate(std::string_view token, Credentials* credentials) {
    if (!cache_.Find(token, credentials)) AuthenticateUncached(token, credentials);
  }

  // These two are for an issuer with sign_in, and may block during a fetch. Unavailable: the provider is down.
  absl::StatusOr<nlohmann::json> Discover(const Issuer& issuer);
  // Returns the claims, of which the caller must check the nonce.
  absl::StatusOr<nlohmann::json> VerifyIdToken(const Issuer& issuer, std::string_view token);

  // The result of each issuer's last fetch.
  std::map<std::string, absl::Status> FetchResults() const;

 private:
  void AuthenticateUncached(std::string_view token, Credentials* credentials);
  absl::Status VerifyBearer(const AccessPolicy& policy, std::string_view token, Credentials* credentials);
  absl::StatusOr<std::shared_ptr<Provider>> FindProvider(const Issuer& issuer) const;
  std::shared_ptr<const AccessPolicy> CurrentPolicy() const;

  const std::function<void()> reload_;
  TokenCache cache_{32 << 20};

  mutable Mutex mu_;
  std::shared_ptr<const AccessPolicy> policy_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, std::shared_ptr<Provider>> providers_ ABSL_GUARDED_BY(mu_);  // by issuer name
  // Configure may run on a provider's thread, so it joins only those that have exited.
  std::vector<std::shared_ptr<Provider>> unjoined_ ABSL_GUARDED_BY(mu_);
  bool stopped_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_VERIFIER_H_
