#ifndef PENSTOCK_BROKER_CORE_FLOWS_POSITION_H_
#define PENSTOCK_BROKER_CORE_FLOWS_POSITION_H_

#include <optional>
#include <string>

#include "penstock/internal/v1/journal.pb.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::flows {

// Task.current_step and Task.previous_step. At most one is set.
struct StepPosition {
  std::string current;
  std::string previous;
};

// Also accepts a stored journal whose steps have their own keys.
StepPosition PositionOf(const records::JournalRecord& journal);

// As in penstock.v1.Step.retrying.
uint32_t RetryingCount(const records::StepRecord& step);
// As in penstock.v1.Step.last_failure, with the name of the step.
std::optional<records::StepFailureRecord> LastFailureOf(const records::StepRecord& step);
// As in penstock.v1.Task.failing_step. `timed_out`: the workflow is dead for that reason.
std::optional<records::StepFailureRecord> FailingStepOf(const records::JournalRecord& journal, bool timed_out);
void ShowFailure(const records::StepFailureRecord& failure, v1::StepFailure* out);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_POSITION_H_
