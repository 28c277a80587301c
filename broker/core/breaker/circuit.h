#ifndef PENSTOCK_BROKER_CORE_BREAKER_CIRCUIT_H_
#define PENSTOCK_BROKER_CORE_BREAKER_CIRCUIT_H_

// The state machine of one circuit. It knows nothing about storage or dispatch.

#include <cstdint>
#include <string>
#include <vector>

#include "broker/model/breaker.h"

namespace penstock::broker::breaker {

inline constexpr uint32_t kSuccessesToClose = 4;

// The failures among the most recent attempts. The window counts attempts rather than time, because after a busy,
// healthy period a time window would need thousands of failures to reach its threshold.
class FailureWindow {
 public:
  void Add(bool failed, uint32_t size);
  uint32_t failures() const { return static_cast<uint32_t>(failed_.size()); }

 private:
  uint64_t attempts_ = 0;
  std::vector<uint64_t> failed_;  // attempt numbers, ascending
};

struct Circuit {
  enum class Change : uint8_t { kNone, kOpened, kProbeSucceeded, kClosed };
  struct Result {
    Change change = Change::kNone;
    RetryTerms retry = {};  // applies only to failures
  };

  // Counts the attempt that ran under `token`. No running attempt has a higher token than `newest`.
  Result Count(const Settings& settings, bool failed, FencingToken token, FencingToken newest, Time now);
  void Close(FencingToken newest);

  bool closed() const { return open_until == 0; }
  CircuitState StateAt(Time now) const;
  // How many more tasks may start. REQUIRES: the circuit is half-open.
  uint32_t FreeProbes() const;

  // Stored while the circuit is not closed.
  Time open_until = 0;  // half-open from then on
  Span open_for = 0;
  uint32_t successes = 0;
  FencingToken fence;  // attempts up to this token started before the circuit last opened or closed
  std::string scope_name;

  // In memory only.
  std::vector<TaskId> probes;
  FailureWindow window;
  Time expiry = 0;

 private:
  void Open(Span duration, FencingToken newest, Time now);
};

}  // namespace penstock::broker::breaker

#endif  // PENSTOCK_BROKER_CORE_BREAKER_CIRCUIT_H_
