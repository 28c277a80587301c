#ifndef PENSTOCK_CLIENT_BREAKER_PROTO_H_
#define PENSTOCK_CLIENT_BREAKER_PROTO_H_

#include "client/proto_time.h"
#include "client/throttles.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock {

inline v1::CircuitBreaker ToBreakerProto(const CircuitBreaker& breaker) {
  v1::CircuitBreaker out;
  if (breaker.failure_percent != 0) out.set_failure_percent(breaker.failure_percent);
  if (breaker.window != 0) out.set_window(breaker.window);
  if (breaker.open_for != absl::ZeroDuration()) SetProto(breaker.open_for, out.mutable_open_for());
  if (breaker.max_open_for) SetProto(*breaker.max_open_for, out.mutable_max_open_for());
  out.mutable_error_types()->Assign(breaker.error_types.begin(), breaker.error_types.end());
  return out;
}

inline CircuitBreaker ToCircuitBreaker(const v1::CircuitBreaker& from) {
  CircuitBreaker breaker = {from.failure_percent(), from.window(), FromProto(from.open_for())};
  if (from.has_max_open_for()) breaker.max_open_for = FromProto(from.max_open_for());
  breaker.error_types.assign(from.error_types().begin(), from.error_types().end());
  return breaker;
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_BREAKER_PROTO_H_
