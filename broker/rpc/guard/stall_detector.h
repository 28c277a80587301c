#ifndef PENSTOCK_BROKER_RPC_GUARD_STALL_DETECTOR_H_
#define PENSTOCK_BROKER_RPC_GUARD_STALL_DETECTOR_H_

// gRPC 1.51 reads one connection for as long as it has data, and on a small machine one thread serves all connections.
// It also copies an unfinished header field again for every frame, which takes quadratic time but little memory. A
// client that sends endless headers therefore blocks all others long before UnfinishedBudget notices it.

#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <ctime>
#include <map>
#include <memory>
#include <vector>

#include "absl/time/time.h"

namespace penstock::broker {

// Measures how long gRPC's threads have been too busy to run a callback. It counts CPU time, so a busy machine is no
// stall.
class StallProbe {
 public:
  // The CPU time that a gRPC thread has used since the pending probe was sent. If none is pending, sends one and
  // returns zero.
  absl::Duration Poll();

 private:
  struct Shared {
    std::atomic<bool> pending = false;
    std::atomic<clockid_t> clock = CLOCK_THREAD_CPUTIME_ID;  // of the thread that ran the last probe
  };
  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  clockid_t clock_ = CLOCK_THREAD_CPUTIME_ID;
  absl::Duration sent_;
};

// Finds the connections that cause a stall: gRPC keeps reading them, and no request comes of it.
class StallDetector {
 public:
  struct Traffic {
    uint64_t bytes_read = 0;
    uint64_t requests = 0;
  };

  // Takes the result of StallProbe::Poll. Returns whether Offenders should be called.
  bool Due(absl::Duration stalled);
  std::vector<ino_t> Offenders(std::map<ino_t, Traffic> traffic);

 private:
  absl::Duration sampled_;
  std::map<ino_t, Traffic> previous_;
  int fruitless_samples_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_GUARD_STALL_DETECTOR_H_
