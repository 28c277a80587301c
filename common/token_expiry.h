#ifndef PENSTOCK_COMMON_TOKEN_EXPIRY_H_
#define PENSTOCK_COMMON_TOKEN_EXPIRY_H_

#include "absl/status/status.h"

namespace penstock {

// UNAVAILABLE of a stream or wait that has outlived its token. Its ErrorInfo detail has the reason TOKEN_EXPIRED. The
// broker is healthy, so a client reconnects to it with a new token. Defined in status_details.cc.
absl::Status EndedByTokenExpiry();
bool IsEndedByTokenExpiry(const absl::Status& status);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_TOKEN_EXPIRY_H_
