#ifndef PENSTOCK_BROKER_CORE_TASKS_RUN_PROGRESS_H_
#define PENSTOCK_BROKER_CORE_TASKS_RUN_PROGRESS_H_

#include <algorithm>
#include <string>

#include "broker/model/types.h"

namespace penstock::broker {

// The latest progress report of a running attempt. It exists only in memory until the attempt ends.
struct RunProgress {
  double percent = 0;
  std::string text;
  Time time = 0;
  // The point from which the rate is measured: the start, or the first report of an attempt that resumed a checkpoint.
  double base_percent = 0;
  Time base_time = 0;

  // The estimated time to reach 100 percent at the rate so far. -1: unknown.
  Span Remaining(Time now) const {
    constexpr Span kMax = kMinute * 60 * 24 * 3'650;
    if (percent <= base_percent || time <= base_time) return -1;
    const double rest = static_cast<double>(time - base_time) * (100 - percent) / (percent - base_percent);
    const double left = rest - static_cast<double>(now - time);
    return static_cast<Span>(std::clamp(left, 0.0, static_cast<double>(kMax)));
  }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_RUN_PROGRESS_H_
