#ifndef PENSTOCK_TESTS_SIMULATION_RESILIENCE_OBSERVATIONS_H_
#define PENSTOCK_TESTS_SIMULATION_RESILIENCE_OBSERVATIONS_H_

// What clients know about their calls. All times are those of the simulation's loop.

#include <cstdint>
#include <string>

#include "broker/core/command.h"

namespace penstock::broker::resilience {

// A task that a poll has leased, at some time between `polled` and `received`.
struct LeasedRun {
  TaskId task;
  FencingToken token;
  std::string tenant;
  bool cached = false;
  uint32_t attempts_left = 0;
  Span polled = 0;
  Span received = 0;
};

// Calls that void an oracle's expectation. Each may take effect at any time between its start and its end.
class Interference {
 public:
  void Begin() { ++in_flight_; }
  void End(Span now) {
    --in_flight_;
    last_end_ = now;
  }
  bool NoneSince(Span time) const { return in_flight_ == 0 && last_end_ < time; }

 private:
  int in_flight_ = 0;
  Span last_end_ = -1;
};

}  // namespace penstock::broker::resilience

#endif  // PENSTOCK_TESTS_SIMULATION_RESILIENCE_OBSERVATIONS_H_
