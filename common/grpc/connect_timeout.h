#ifndef PENSTOCK_COMMON_GRPC_CONNECT_TIMEOUT_H_
#define PENSTOCK_COMMON_GRPC_CONNECT_TIMEOUT_H_

#include <algorithm>
#include <set>
#include <string>

#include "absl/time/time.h"

namespace penstock {

// The connect timeout for the brokers of a cluster. It starts short, for fast failover, and doubles after each round in
// which no broker was reached, for slow networks. No clock or network; one thread.
class ConnectTimeout {
 public:
  static constexpr absl::Duration kInitial = absl::Seconds(1);
  static constexpr absl::Duration kMax = absl::Seconds(10);

  absl::Duration value() const { return value_; }

  void OnAttempt(absl::Duration now) { round_began_ = std::min(round_began_, now); }
  // Connecting to one of `brokers` addresses has failed.
  void OnFailure(const std::string& broker, size_t brokers, absl::Duration now) {
    failed_.insert(broker);
    // In a shorter round no attempt has timed out. gRPC's timers are not exact.
    if (failed_.size() < brokers || now - round_began_ < value_ * 0.9) return;
    value_ = std::min(2 * value_, kMax);
    StartRound();
  }
  // Also when a broker has responded with an error: the current timeout is long enough.
  void StartRound() {
    failed_.clear();
    round_began_ = absl::InfiniteDuration();
  }
  void OnSuccess() {
    value_ = kInitial;
    StartRound();
  }

 private:
  absl::Duration value_ = kInitial;
  absl::Duration round_began_ = absl::InfiniteDuration();
  std::set<std::string> failed_;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_CONNECT_TIMEOUT_H_
