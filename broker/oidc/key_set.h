#ifndef PENSTOCK_BROKER_OIDC_KEY_SET_H_
#define PENSTOCK_BROKER_OIDC_KEY_SET_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/oidc/backend.h"
#include "broker/oidc/jwt.h"

namespace penstock::broker::oidc {

// The public signing keys of a JSON Web Key Set. Immutable.
class KeySet {
 public:
  // Skips keys that are symmetric, too short, malformed, of an unsupported type or meant for encryption.
  static absl::StatusOr<KeySet> Parse(const nlohmann::json& jwks);

  bool empty() const { return keys_.empty(); }
  bool HasKeyId(const std::string& id) const;
  bool Includes(const KeySet& other) const;
  bool Verifies(const Jwt& jwt) const;

 private:
  struct Key {
    std::string id;         // may be empty
    std::string algorithm;  // empty: any for its type
    std::string type;       // as in KeyTypeOf
    std::string jwk;        // only the public parameters
    SignatureCheck check;
  };

  std::vector<Key> keys_;
};

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_KEY_SET_H_
