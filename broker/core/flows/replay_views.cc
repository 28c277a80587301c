#include "broker/core/flows/replay_views.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "broker/core/flows/select.h"
#include "broker/core/flows/views.h"

namespace penstock::broker::flows {
namespace {

constexpr uint32_t kBatchedChildren = 100;
// What reading a child costs, in bytes of a batch.
constexpr size_t kChildReadBytes = 256;

void ShowCases(const Flow& flow, const StepRecord& select, v1::Step* out) {
  for (const StepRecord& step : flow.journal.steps()) {
    if (step.select_id() != select.id()) continue;
    v1::Step::Case* shown = out->add_cases();
    shown->set_name(step.name().substr(select.name().size() + 1));
    shown->set_kind(static_cast<v1::StepKind>(step.kind()));
    shown->set_type(step.type());
  }
}

bool HasLargeResult(const StepRecord& outcome) {
  return !IsDeferred(outcome) && (outcome.value().owner() != 0 || outcome.tasks().owner() != 0);
}

bool JoinsBatch(const Flow& flow, const StepRecord& step) {
  if (!IsMap(step)) return HasLargeResult(OutcomeOf(flow, step));
  return step.state() == v1::STEP_STATE_COMPLETED && step.children() <= kBatchedChildren;
}

// Returns a step that has only the fields for results.
absl::StatusOr<v1::Step> ReadResultFields(Env& env, const Flow& flow, const StepRecord& step) {
  v1::Step fields;
  if (IsMap(step)) {
    ListChildrenCommand all;
    all.token = FencingToken();
    ASSIGN_OR_RETURN(v1::ReadStepResultsResponse page, ReadChildren(env, flow, step, all));
    fields.mutable_results()->Swap(page.mutable_children());
    return fields;
  }
  const StepRecord& outcome = OutcomeOf(flow, step);
  ASSIGN_OR_RETURN(const std::string follow_ups, env.journals.ReadValue(flow, outcome.tasks()));
  RETURN_IF_ERROR(ParseRecord(follow_ups, &fields));
  ASSIGN_OR_RETURN(*fields.mutable_result()->mutable_data(), env.journals.ReadValue(flow, outcome.value()));
  fields.mutable_result()->set_content_type(outcome.value().content_type());
  return fields;
}

// Returns false if the batch, which has `bytes`, ends before this step. That includes a read error, which the worker
// gets when it asks for this result.
bool AddToBatch(Env& env, const Flow& flow, const StepRecord& step, size_t* bytes, v1::Step* out) {
  const absl::StatusOr<v1::Step> fields = ReadResultFields(env, flow, step);
  if (!fields.ok()) return false;
  *bytes += fields->ByteSizeLong() + step.children() * kChildReadBytes;
  if (*bytes > kPageBytes) return false;
  out->MergeFrom(*fields);
  out->clear_result_omitted();
  return true;
}

void ShowBatch(Env& env, const Flow& flow, const std::vector<const StepRecord*>& steps, bool with_results,
               StepList* out) {
  std::vector<std::pair<const StepRecord*, v1::Step*>> large;
  for (const StepRecord* step : steps) {
    v1::Step* shown = out->Add();
    ShowToWorker(env, flow, *step, shown);
    if (with_results && JoinsBatch(flow, *step)) large.emplace_back(step, shown);
  }
  if (large.empty()) return;
  std::stable_sort(large.begin(), large.end(),
                   [](const auto& a, const auto& b) { return a.first->sequence() < b.first->sequence(); });
  size_t bytes = 0;
  for (const v1::Step& shown : *out) bytes += shown.ByteSizeLong();
  for (const auto& [step, shown] : large) {
    if (!AddToBatch(env, flow, *step, &bytes, shown)) break;
  }
}

std::vector<const StepRecord*> HistoryAfter(const Flow& flow, uint32_t sequence) {
  std::vector<const StepRecord*> steps;
  for (const StepRecord& step : flow.journal.steps()) {
    if (step.sequence() > sequence) steps.push_back(&step);
  }
  std::sort(steps.begin(), steps.end(),
            [](const StepRecord* a, const StepRecord* b) { return a->sequence() < b->sequence(); });
  return steps;
}

}  // namespace

void ShowToWorker(const Env& env, const Flow& flow, const StepRecord& step, v1::Step* out) {
  ShowStep(env, flow, step, out);
  out->set_next_offset(step.next_offset());
  out->set_fingerprint(step.fingerprint());
  out->set_sequence(step.sequence());
  out->set_required(IsRequired(step));
  if (step.kind() == v1::STEP_KIND_SELECT && IsRunning(step)) ShowCases(flow, step, out);
  if (step.has_after_sequence()) out->mutable_origin()->set_after_sequence(step.after_sequence());
  if (step.origin_delay() != 0) ShowSpan(step.origin_delay(), out->mutable_origin()->mutable_delay());
  if (IsRegistered(step)) return out->set_state(v1::STEP_STATE_COMPLETED);
  if (step.kind() == v1::STEP_KIND_RUN && IsRunning(step)) {
    out->set_state(v1::STEP_STATE_PENDING);
    return ShowSpan(std::max<Span>(step.wake_time() - env.now(), 0), out->mutable_retry_delay());
  }
  const StepRecord& outcome = OutcomeOf(flow, step);
  out->set_result_omitted(HasLargeResult(outcome) ||
                          (outcome.has_tasks() && !out->MergeFromString(outcome.tasks().data())));
  if (!outcome.has_value() || out->result_omitted()) return;
  out->mutable_result()->set_data(outcome.value().data());
  out->mutable_result()->set_content_type(outcome.value().content_type());
}

void ShowAllSteps(Env& env, const Flow& flow, bool with_results, StepList* out) {
  std::vector<const StepRecord*> steps;
  for (const StepRecord& step : flow.journal.steps()) {
    if (!IsCase(step)) steps.push_back(&step);
  }
  ShowBatch(env, flow, steps, with_results, out);
}

void ShowStepsAfter(Env& env, const Flow& flow, uint32_t sequence, StepList* out) {
  ShowBatch(env, flow, HistoryAfter(flow, sequence), /*with_results=*/true, out);
}

absl::Status ShowResultsFrom(Env& env, const Flow& flow, const StepRecord& first, StepList* out) {
  v1::Step* shown = out->Add();
  ShowToWorker(env, flow, first, shown);
  size_t bytes = 0;
  if (shown->result_omitted()) {
    ASSIGN_OR_RETURN(const v1::Step fields, ReadResultFields(env, flow, first));
    shown->MergeFrom(fields);
    shown->clear_result_omitted();
  } else if (JoinsBatch(flow, first) && !AddToBatch(env, flow, first, &bytes, shown)) {
    return absl::OkStatus();
  }
  bytes = shown->ByteSizeLong();
  for (const StepRecord* step : HistoryAfter(flow, first.sequence())) {
    if (!JoinsBatch(flow, *step)) continue;
    v1::Step next;
    ShowToWorker(env, flow, *step, &next);
    bytes += next.ByteSizeLong();
    if (!AddToBatch(env, flow, *step, &bytes, &next)) break;
    out->Add(std::move(next));
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::flows
