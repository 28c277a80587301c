#include "broker/core/output/outcomes.h"

#include <algorithm>

#include "broker/core/flows/run_steps.h"

namespace penstock::broker::output {

absl::StatusOr<Outcomes> Outcomes::Load(flows::Journals& journals, TaskId task, FencingToken run) {
  ASSIGN_OR_RETURN(const flows::Flow* flow, journals.Load(task));
  Outcomes outcomes;
  for (const records::StepRecord& step : flow->journal.steps()) {
    // The code that lists the items of a sealed fan-out does not run again.
    if (!(flows::HasEnded(step) || step.sealed()) || flows::IsUnhandledFailure(step, run)) continue;
    outcomes.steps_.insert(step.name());
    if (step.sequence() != 0) outcomes.sequences_.push_back(step.sequence());
  }
  std::sort(outcomes.sequences_.begin(), outcomes.sequences_.end());
  return outcomes;
}

uint32_t Outcomes::CountThrough(uint64_t sequence) const {
  return static_cast<uint32_t>(std::upper_bound(sequences_.begin(), sequences_.end(), sequence) - sequences_.begin());
}

}  // namespace penstock::broker::output
