#ifndef PENSTOCK_BROKER_CORE_DISPATCH_RUN_TIME_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_RUN_TIME_H_

// How worker time is estimated and counted, for priorities, queues and groups alike.

#include <algorithm>
#include <cstdint>

#include "broker/model/types.h"

namespace penstock::broker {

// The run time that is assumed until one has been measured.
inline constexpr Span kUsualRun = 10 * kMilli;
// The minimum charge for a task.
inline constexpr Span kShortestRun = 100;

// Moves a typical run time toward a measured one.
inline Span LearnRunTime(Span usual, Span run) {
  constexpr Span kLearning = 8;
  // A run up to this length may only seem long because its thread was descheduled, so it has less influence.
  constexpr Span kShortRun = 10 * kMilli;
  constexpr Span kShortLearning = 32;
  constexpr Span kSurpriseMax = 4;
  if (run > kShortRun) return usual + (run - usual) / kLearning;
  return usual + (std::min(run, kSurpriseMax * std::max(usual, kShortestRun)) - usual) / kShortLearning;
}

// Worker time of finished and unfinished tasks. An unfinished task counts with its expected run time plus its age, so
// that one which is far longer than expected is noticed before it ends.
struct TimeAccount {
  Span used = 0;
  Span pending = 0;  // as of `updated`
  Time updated = 0;
  uint32_t running = 0;

  Span total() const { return used + pending; }
  void Accrue(Time now) {
    pending += running * (now - updated);
    updated = now;
  }
  void Charge(Time now, uint32_t tasks, Span expected) {
    Accrue(now);
    pending += tasks * expected;
    running += tasks;
  }
  // `offset` is the task's expected run time minus the time of its charge.
  void Settle(Time now, Span offset, Span run) {
    Accrue(now);
    pending -= offset + now;
    --running;
    used += run;
  }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_RUN_TIME_H_
