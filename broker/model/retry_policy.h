#ifndef PENSTOCK_BROKER_MODEL_RETRY_POLICY_H_
#define PENSTOCK_BROKER_MODEL_RETRY_POLICY_H_

#include <algorithm>
#include <cstdint>
#include <optional>

#include "broker/model/types.h"

namespace penstock::broker {

// How the wait grows; the numbers are stored and equal penstock.v1.Backoff.
enum class Backoff : uint8_t { kExponential = 1, kLinear = 2, kFixed = 3 };

// How failed attempts are repeated; see penstock.v1.RetryPolicy for the formula.
struct RetryPolicy {
  uint32_t max_attempts = 20;
  Span initial_backoff = kSecond;
  double multiplier = 2;
  Span max_backoff = 3'600 * kSecond;
  double jitter = 1;
  Backoff backoff = Backoff::kExponential;

  friend bool operator==(const RetryPolicy&, const RetryPolicy&) = default;
};

// Some fields of a policy; the rest is somebody else's.
struct RetryPolicyChange {
  std::optional<uint32_t> max_attempts;
  std::optional<Span> initial_backoff;
  std::optional<double> multiplier;
  std::optional<Span> max_backoff;  // raised to the initial backoff where that is longer
  std::optional<double> jitter;
  std::optional<Backoff> backoff;

  // One that says all of it.
  static RetryPolicyChange To(const RetryPolicy& policy) {
    return {policy.max_attempts, policy.initial_backoff, policy.multiplier,
            policy.max_backoff,  policy.jitter,          policy.backoff};
  }
  bool empty() const { return !max_attempts && !initial_backoff && !multiplier && !max_backoff && !jitter && !backoff; }
  RetryPolicy On(RetryPolicy base) const {
    base.max_attempts = max_attempts.value_or(base.max_attempts);
    base.initial_backoff = initial_backoff.value_or(base.initial_backoff);
    base.multiplier = multiplier.value_or(base.multiplier);
    base.max_backoff = std::max(max_backoff.value_or(base.max_backoff), base.initial_backoff);
    base.jitter = jitter.value_or(base.jitter);
    base.backoff = backoff.value_or(base.backoff);
    return base;
  }

  friend bool operator==(const RetryPolicyChange&, const RetryPolicyChange&) = default;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_RETRY_POLICY_H_
