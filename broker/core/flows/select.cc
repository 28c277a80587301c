#include "broker/core/flows/select.h"

#include <algorithm>
#include <string>

#include "broker/core/flows/children.h"
#include "broker/core/flows/signals.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

using SelectCase = v1::ApplyStepRequest::Select::Case;

v1::StepKind KindOfCase(const SelectCase& request) {
  if (request.has_call()) return v1::STEP_KIND_CALL;
  return request.has_sleep() ? v1::STEP_KIND_SLEEP : v1::STEP_KIND_SIGNAL;
}

std::string NameOfCase(const std::string& select, const SelectCase& request) { return select + "/" + request.name(); }

void StartCase(Env& env, Flow* flow, StepRecord* step, const SelectCase& request) {
  step->set_type(request.has_call() ? TypeOf(request.call()) : request.signal());
  if (request.has_call()) return StartCall(env, flow, step, request.call());
  StartWait(env, flow, step, request.has_sleep() ? &request.sleep() : nullptr);
}

}  // namespace

std::vector<StepRecord*> CasesOf(Flow* flow, const StepRecord& select) {
  std::vector<StepRecord*> cases;
  if (select.kind() != v1::STEP_KIND_SELECT) return cases;
  for (StepRecord& step : *flow->journal.mutable_steps()) {
    if (step.select_id() == select.id()) cases.push_back(&step);
  }
  return cases;
}

const StepRecord& OutcomeOf(const Flow& flow, const StepRecord& step) {
  const StepRecord* winner = step.winner_id() != 0 ? flow.FindStep(step.winner_id()) : nullptr;
  return winner != nullptr ? *winner : step;
}

absl::StatusOr<int> CheckSelect(Env& env, Flow* flow, const StepRecord* select, const v1::ApplyStepRequest& request) {
  if (select != nullptr && !IsPending(*select)) return 0;
  const auto& cases = request.select().cases();
  bool same = select == nullptr || std::ssize(CasesOf(flow, *select)) == cases.size();
  for (const SelectCase& each : cases) {
    if (each.has_call()) RETURN_IF_ERROR(CheckChild(env, *flow, each.call()));
    const StepRecord* stored = flow->FindStep(NameOfCase(request.name(), each));
    if (select != nullptr) {
      same = same && stored != nullptr && stored->select_id() == select->id() &&
             stored->kind() == static_cast<uint32_t>(KindOfCase(each));
    } else if (stored != nullptr) {
      return absl::FailedPreconditionError(
          fmt::format("another step is named {}; give the select or its case another name", stored->name()));
    }
  }
  if (same) return select == nullptr ? cases.size() : 0;
  return absl::FailedPreconditionError(fmt::format(
      "the cases of step {} have changed since an earlier run; restore them, or put the change behind `patched`",
      request.name()));
}

void StartSelect(Env& env, Flow* flow, StepRecord* select, const v1::ApplyStepRequest::Select& request) {
  env.StartStep(flow, select);
  Time wake_time = kNever;
  for (const SelectCase& each : request.cases()) {
    const std::string name = NameOfCase(select->name(), each);
    StepRecord* step = flow->FindStep(name);
    if (step == nullptr) step = flow->AddStep(name, KindOfCase(each));
    step->set_select_id(select->id());
    step->clear_unused();
    if (IsPending(*step)) StartCase(env, flow, step, each);
    if (each.has_sleep()) wake_time = std::min<Time>(wake_time, step->wake_time());
  }
  if (wake_time != kNever) select->set_wake_time(wake_time);
}

StepRecord* DecideSelect(Env& env, Flow* flow, const StepRecord& winner) {
  StepRecord* select = flow->FindStep(winner.select_id());
  select->set_winner_id(winner.id());
  env.EndStep(flow, select, static_cast<v1::StepState>(winner.state()));
  for (StepRecord* each : CasesOf(flow, *select)) {
    each->set_unused(true);
    StopStep(env, flow, each);
    if (IsRunning(*each)) env.work.Add(flow->id);  // to cancel its child
  }
  return select;
}

}  // namespace penstock::broker::flows
