#ifndef PENSTOCK_BROKER_OIDC_KEY_STORE_H_
#define PENSTOCK_BROKER_OIDC_KEY_STORE_H_

// Keeps each issuer's last key set on disk, for a broker that restarts while the issuer is down. Thread-safe.

#include <string>

#include "common/access/issuers.h"
#include "nlohmann/json_fwd.hpp"

namespace penstock::broker::oidc {

// Without this call, nothing is stored. The directory must exist by the first fetch.
void SetKeyDirectory(const std::string& directory);

// Logs a failure, and then removes the older set, which may contain a withdrawn key.
void StoreKeys(const IssuerEndpoint& endpoint, const nlohmann::json& jwks);
// Null: the set is missing, damaged, or was fetched more than a week ago.
nlohmann::json LoadStoredKeys(const IssuerEndpoint& endpoint);

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_KEY_STORE_H_
