#ifndef PENSTOCK_BROKER_CORE_FLOWS_POSITION_H_
#define PENSTOCK_BROKER_CORE_FLOWS_POSITION_H_

#include <string>

#include "penstock/internal/v1/journal.pb.h"

namespace penstock::broker::flows {

// Task.current_step and Task.previous_step. At most one is set.
struct StepPosition {
  std::string current;
  std::string previous;
};

// Also accepts a stored journal whose steps have their own keys.
StepPosition PositionOf(const records::JournalRecord& journal);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_POSITION_H_
