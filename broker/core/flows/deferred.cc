#include "broker/core/flows/deferred.h"

#include <algorithm>
#include <string>

#include "broker/core/flows/children.h"
#include "broker/core/releases/children.h"
#include "broker/model/labels.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

// Marks the stored spec of a deferred task that inherits the release which its workflow has when it starts.
constexpr char kInheritsReleaseLabel[] = "~inherits-release";

bool InheritsRelease(Env& env, const Flow& flow, const v1::TaskSpec& spec) {
  const Lease* lease = env.context.state.FindLease(flow.id);
  const std::string& queue = spec.queue().empty() ? flow.definition->spec.queue() : spec.queue();
  return lease != nullptr && !spec.has_workflow() &&
         env.release_handles(*lease, queue, spec.type(), LabelText(spec.worker_labels()));
}

}  // namespace

void RegisterDeferred(Env& env, Flow* flow, StepRecord* step, const v1::TaskSpec& spec) {
  std::string bytes;
  AppendInOrder(spec, &bytes);
  if (InheritsRelease(env, *flow, spec)) {
    v1::TaskSpec mark;
    (*mark.mutable_worker_labels())[kInheritsReleaseLabel] = "yes";
    AppendInOrder(mark, &bytes);
  }
  step->set_type(TypeOf(spec));
  env.journals.SetValue(flow, bytes, "", step->mutable_tasks());
  env.EndStep(flow, step, v1::STEP_STATE_SKIPPED);
}

StepRecord* NextDeferred(Flow* flow) {
  auto& steps = *flow->journal.mutable_steps();
  const auto last = std::find_if(steps.rbegin(), steps.rend(), IsRegistered);
  return last == steps.rend() ? nullptr : &*last;
}

bool MustRunDeferred(Flow* flow) {
  return flow->journal.has_ending() && static_cast<State>(flow->journal.ending().state()) != State::kCompleted &&
         NextDeferred(flow) != nullptr;
}

absl::Status AdvanceDeferred(Env& env, Flow* flow) {
  // A step whose child cannot be enqueued ends at once.
  while (MustRunDeferred(flow) && flow->AllStepsEnded() && !env.PollStuckHandlers(*flow)) {
    StepRecord* step = NextDeferred(flow);
    ASSIGN_OR_RETURN(const std::string bytes, env.journals.ReadValue(*flow, step->tasks()));
    v1::TaskSpec spec;
    RETURN_IF_ERROR(ParseRecord(bytes, &spec));
    const bool inherits = spec.mutable_worker_labels()->erase(kInheritsReleaseLabel) > 0;
    StartCall(env, flow, step, spec);
    if (inherits && IsRunning(*step)) env.inheriting_children.emplace_back(step->task_id());
    RETURN_IF_ERROR(releases::PinChildren(env, flow->id));
  }
  return absl::OkStatus();
}

absl::Status CheckNothingUndone(const Flow& flow, const StepRecord* from) {
  for (const StepRecord& step : flow.journal.steps()) {
    if (&step == from) break;
    if (!IsDeferred(step) || step.start_time() == 0) continue;
    return absl::FailedPreconditionError(fmt::format(
        "workflow {0} has run its deferred step {1}, so it cannot resume after it; to repeat the work that was undone, "
        "use `penstock workflow retry {0} --from STEP`, where STEP is the first undone step or {1}, whichever is "
        "earlier",
        flow.id.ToString(), step.name()));
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::flows
