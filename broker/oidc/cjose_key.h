#ifndef PENSTOCK_BROKER_OIDC_CJOSE_KEY_H_
#define PENSTOCK_BROKER_OIDC_CJOSE_KEY_H_

#include <string>

#include "broker/oidc/backend.h"

namespace penstock::broker::oidc {

// Implements Backend::import_key. All Base64 in the key and in tokens must satisfy IsBase64Url.
absl::StatusOr<SignatureCheck> ImportCjoseKey(const std::string& jwk);

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_CJOSE_KEY_H_
