#ifndef PENSTOCK_BROKER_MODEL_WARNINGS_H_
#define PENSTOCK_BROKER_MODEL_WARNINGS_H_

#include <cstdlib>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker {

// A use of a queue that probably has an unintended effect. See docs/reference/warnings.md.
struct Warning {
  // Long enough to outlast a weekend.
  static constexpr Span kLifetime = 72 * kHour;

  std::string code;
  std::string subject;
  std::string message;
  Time time = 0;  // wall time

  // Setting the clock back must not prolong a warning.
  Span AgeAt(Time wall) const { return std::abs(wall - time); }
  bool IsCurrentAt(Time wall) const { return AgeAt(wall) < kLifetime; }
};

struct WarningOfQueue {
  std::string queue;
  Warning warning;
};

struct QueueWarnings {
  std::vector<Warning> raised;  // oldest first; may include expired ones
  std::set<std::string, std::less<>> ignored_codes;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_WARNINGS_H_
