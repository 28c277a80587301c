#ifndef PENSTOCK_BROKER_OIDC_DISCOVERY_H_
#define PENSTOCK_BROKER_OIDC_DISCOVERY_H_

// Downloads an issuer's documents. Both functions block.

#include <stop_token>
#include <string>

#include "absl/status/statusor.h"
#include "broker/oidc/key_set.h"
#include "common/access/issuers.h"

namespace penstock::broker::oidc {

absl::StatusOr<nlohmann::json> FetchDiscovery(const IssuerEndpoint& endpoint, const std::stop_token& stop);
absl::StatusOr<KeySet> FetchKeys(const IssuerEndpoint& endpoint, const std::string& url, const std::stop_token& stop);

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_DISCOVERY_H_
