#include "broker/core/flows/failures.h"

#include <algorithm>
#include <optional>

#include "broker/core/flows/json_values.h"
#include "broker/core/flows/position.h"
#include "broker/core/tasks/last_attempt.h"

namespace penstock::broker::flows {
namespace {

void SetLastFailure(TaskId child, std::string_view type, std::string_view message, StepRecord* step) {
  records::StepFailureRecord* failure = step->mutable_last_failure();
  failure->set_task_id(child.value());
  failure->set_error_type(Abbreviate(type));
  failure->set_error_message(Abbreviate(message));
}

absl::Status CopyFailureOfChild(Env& env, TaskId child, StepRecord* step) {
  const auto task = env.lifecycle.Load(child);
  if (absl::IsNotFound(task.status())) return absl::OkStatus();  // purged; the janitor is about to report it
  RETURN_IF_ERROR(task.status());
  if (!task->record) return absl::OkStatus();
  if (task->record->has_steps()) {
    ASSIGN_OR_RETURN(const Flow* flow, env.journals.Load(child));
    if (const auto failing = FailingStepOf(flow->journal, /*timed_out=*/false)) {
      SetLastFailure(child, failing->error_type(), failing->error_message(), step);
      return absl::OkStatus();
    }
  }
  const records::AttemptRecord last = ReadLastAttempt(env.context, child, *task->record);
  SetLastFailure(child, last.error_type(), last.error_message(), step);
  return absl::OkStatus();
}

// Replaces the failure of the child at `index` with that of another one that is being retried. Only nearby pages are
// searched, so a large fan-out may show a count without an error until its next failure.
absl::Status ReplaceLastFailure(Env& env, const Flow& flow, StepRecord* step, uint32_t index) {
  constexpr uint32_t kPagesSearched = 16;
  step->clear_last_failure();
  if (step->retrying() == 0) return absl::OkStatus();
  const uint32_t pages = (step->children() + kPageChildren - 1) / kPageChildren;
  for (uint32_t i = 0; i < std::min(pages, kPagesSearched); ++i) {
    const uint32_t number = (index / kPageChildren + pages - i) % pages;
    ASSIGN_OR_RETURN(const ChildPage page, env.journals.ReadPage(flow, *step, number * kPageChildren));
    if (!page.retrying.empty()) return CopyFailureOfChild(env, page.ids[*page.retrying.rbegin()], step);
  }
  return absl::OkStatus();
}

// Returns whether the child was counted as being retried.
bool UncountChild(StepRecord* step, ChildPage* page, uint32_t index) {
  if (step->retrying() == 0 || (page != nullptr && page->retrying.erase(index % kPageChildren) == 0)) return false;
  step->set_retrying(step->retrying() - 1);
  return true;
}

}  // namespace

absl::Status SetChildRetrying(Env& env, TaskId child, const ParentLink& link, const ErrorText* error) {
  ASSIGN_OR_RETURN(Flow * flow, env.journals.Load(TaskId(link.task)));
  StepRecord* step = flow->FindStep(link.step);
  // A step that is being cancelled keeps the failure that it had.
  if (step == nullptr || !IsRunning(*step) || step->cancelling()) return absl::OkStatus();
  if (error == nullptr && step->retrying() == 0) return absl::OkStatus();
  ChildPage* page = nullptr;
  const uint32_t slot = link.index % kPageChildren;
  if (IsMap(*step)) {
    if (link.index >= step->children()) return absl::OkStatus();
    ASSIGN_OR_RETURN(page, env.journals.ChangePage(flow, *step, link.index));
    if (page->ids[slot] != child || page->states[slot] != v1::STEP_STATE_RUNNING) return absl::OkStatus();
  } else if (step->task_id() != child.value()) {
    return absl::OkStatus();
  }
  env.journals.Changed(flow);
  env.work.Add(flow->id);  // to tell its own parent
  if (error != nullptr) {
    if (page != nullptr ? page->retrying.insert(slot).second : step->retrying() == 0) {
      step->set_retrying(step->retrying() + 1);
    }
    SetLastFailure(child, error->type, error->message, step);
  } else if (UncountChild(step, page, link.index) && step->last_failure().task_id() == child.value()) {
    return ReplaceLastFailure(env, *flow, step, link.index);
  }
  return absl::OkStatus();
}

absl::Status ReportFailingStep(Env& env, const Flow& child, const ParentLink& link) {
  const std::optional<records::StepFailureRecord> failing = FailingStepOf(child.journal, /*timed_out=*/false);
  if (!failing) return SetChildRetrying(env, child.id, link, nullptr);
  const ErrorText error{failing->error_type(), failing->error_message(), ""};
  return SetChildRetrying(env, child.id, link, &error);
}

absl::Status EndChildRetrying(Env& env, const Flow& flow, StepRecord* step, ChildPage* page, TaskId child,
                              uint32_t index, const Lifecycle::Workflows::ChildEnd& end) {
  if (!UncountChild(step, page, index) || step->last_failure().task_id() != child.value()) return absl::OkStatus();
  // The error of such an end does not say why the child had not succeeded.
  const bool interrupted = !end.completed && (end.type == "cancelled" || end.type == "timed out");
  if (interrupted && (step->cancelling() || step->retrying() == 0)) return absl::OkStatus();
  return ReplaceLastFailure(env, flow, step, index);
}

}  // namespace penstock::broker::flows
