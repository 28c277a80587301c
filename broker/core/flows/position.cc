#include "broker/core/flows/position.h"

#include "broker/core/flows/journals.h"

namespace penstock::broker::flows {
namespace {

// The first step with the highest rank is the current one. Rank 0 is never current.
int RankAsCurrent(const StepRecord& step) {
  if (IsRunning(step) && step.awaited()) return 4;
  if (IsRunning(step) && !step.unused()) return 3;
  if (IsPending(step) && step.kind() == v1::STEP_KIND_RUN) return 2;
  return step.state() == v1::STEP_STATE_FAILED && !step.handled() && !step.allow_failure() ? 1 : 0;
}

}  // namespace

StepPosition PositionOf(const records::JournalRecord& journal) {
  if (journal.steps().empty()) return {journal.current_step(), journal.previous_step()};
  const StepRecord* current = &StepRecord::default_instance();
  const StepRecord* previous = current;
  for (const StepRecord& step : journal.steps()) {
    if (IsCase(step) || step.state() == v1::STEP_STATE_SKIPPED) continue;
    if (RankAsCurrent(step) > RankAsCurrent(*current)) current = &step;
    if (HasEnded(step) && step.start_time() != 0 && step.end_time() >= previous->end_time()) previous = &step;
  }
  return {current->name(), current->name().empty() ? previous->name() : ""};
}

}  // namespace penstock::broker::flows
