#ifndef PENSTOCK_BROKER_MODEL_BREAKER_H_
#define PENSTOCK_BROKER_MODEL_BREAKER_H_

// Value types of circuit breakers (docs/guides/throttles.md).

#include <cstdint>
#include <string>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker::breaker {

// See penstock.v1.CircuitBreaker.
struct Settings {
  uint32_t failure_percent = 50;
  uint32_t window = 20;
  Span open_for = 10 * kSecond;
  Span max_open_for = 5 * kMinute;
  std::vector<std::string> error_types = {};
};

// The numbers equal penstock.v1.CircuitState.
enum class CircuitState : uint8_t { kNone = 0, kClosed = 1, kOpen = 2, kHalfOpen = 3 };

// How circuit breakers change the retry of a failed task.
struct RetryTerms {
  bool refund = false;  // the failure is blamed on an outage, and does not count toward max_attempts
  Time not_before = 0;
};

}  // namespace penstock::broker::breaker

#endif  // PENSTOCK_BROKER_MODEL_BREAKER_H_
