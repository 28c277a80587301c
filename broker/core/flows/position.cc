#include "broker/core/flows/position.h"

#include "broker/core/flows/journals.h"

namespace penstock::broker::flows {
namespace {

// The first step with the highest rank is the current one. Rank 0 is never current.
int RankAsCurrent(const StepRecord& step) {
  if (IsRunning(step) && step.awaited()) return 4;
  if (IsRunning(step) && !step.unused()) return 3;
  if (IsPending(step) && step.kind() == v1::STEP_KIND_RUN) return 2;
  if (IsPlaceholder(step) && step.has_last_failure()) return 1;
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

uint32_t RetryingCount(const StepRecord& step) {
  if (step.kind() != v1::STEP_KIND_RUN) return IsRunning(step) ? step.retrying() : 0;
  return (IsRunning(step) && step.attempts() > 0) || (IsPending(step) && step.has_last_failure()) ? 1 : 0;
}

std::optional<records::StepFailureRecord> LastFailureOf(const StepRecord& step) {
  if (step.state() == v1::STEP_STATE_COMPLETED) return std::nullopt;
  records::StepFailureRecord failure = step.last_failure();
  if (step.kind() == v1::STEP_KIND_RUN && step.attempts() > 0 && step.state() != v1::STEP_STATE_FAILED) {
    failure.set_error_type(step.error_type());
    failure.set_error_message(step.error_message());
  } else if (!step.has_last_failure() && RetryingCount(step) == 0) {
    return std::nullopt;
  }
  failure.set_step(step.name());
  return failure;
}

std::optional<records::StepFailureRecord> FailingStepOf(const records::JournalRecord& journal, bool timed_out) {
  if (journal.steps().empty()) return journal.has_failing_step() ? std::optional(journal.failing_step()) : std::nullopt;
  for (const StepRecord& step : journal.steps()) {
    if (RetryingCount(step) == 0 && (!timed_out || !HasEnded(step) || step.handled() || step.allow_failure())) continue;
    if (auto failure = LastFailureOf(step)) return failure;
  }
  return std::nullopt;
}

void ShowFailure(const records::StepFailureRecord& failure, v1::StepFailure* out) {
  out->set_step(failure.step());
  if (failure.task_id() != 0) out->set_task_id(TaskId(failure.task_id()).ToString());
  if (failure.error_type().empty() && failure.error_message().empty()) return;
  out->mutable_error()->set_type(failure.error_type());
  out->mutable_error()->set_message(failure.error_message());
}

}  // namespace penstock::broker::flows
