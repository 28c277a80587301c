#ifndef PENSTOCK_CLIENT_BREAKER_SUPPORT_H_
#define PENSTOCK_CLIENT_BREAKER_SUPPORT_H_

#include <string>

#include "absl/status/status.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock {

// Detects a broker that predates circuit breakers, and has ignored the one in a request.
inline absl::Status CheckBreakerSaved(bool requested, const v1::Throttle& saved) {
  if (!requested || saved.has_circuit_breaker()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "throttle " + saved.name() +
      " was saved without its circuit breaker; upgrade the broker and update the throttle");
}

// The same for a unit, without which the throttle would count tasks.
inline absl::Status CheckUnitSaved(const std::string& requested, const v1::Throttle& saved) {
  if (requested.empty() || saved.unit() == requested) return absl::OkStatus();
  return absl::FailedPreconditionError("throttle " + saved.name() +
                                       " was saved without its unit; upgrade the broker and update the throttle");
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_BREAKER_SUPPORT_H_
