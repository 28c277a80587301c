#ifndef PENSTOCK_BROKER_OIDC_CURL_FETCH_H_
#define PENSTOCK_BROKER_OIDC_CURL_FETCH_H_

#include <stop_token>

#include "broker/oidc/backend.h"

namespace penstock::broker::oidc {

// Implements Backend::fetch. HTTPS requests honor the variables https_proxy and no_proxy.
absl::StatusOr<FetchResponse> FetchWithCurl(const FetchRequest& request, const std::stop_token& stop);

}  // namespace penstock::broker::oidc

#endif  // PENSTOCK_BROKER_OIDC_CURL_FETCH_H_
