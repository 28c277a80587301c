#include "broker/core/flows/handler_steps.h"

#include <algorithm>

#include "broker/core/flows/children.h"
#include "broker/core/flows/signals.h"
#include "broker/core/flows/views.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

using StepRequest = v1::ApplyStepRequest;

v1::StepKind KindOf(const StepRequest& request) {
  if (request.has_run()) return v1::STEP_KIND_RUN;
  if (request.has_sleep()) return v1::STEP_KIND_SLEEP;
  if (request.has_signal()) return v1::STEP_KIND_SIGNAL;
  return request.has_call() ? v1::STEP_KIND_CALL : v1::STEP_KIND_MAP;
}

absl::StatusOr<Flow*> LoadRunningFlow(Env& env, TaskId id) {
  ASSIGN_OR_RETURN(Flow * flow, env.Define(id));
  if (!env.context.options.paused) ResolveWaits(env, flow);
  return flow;
}

absl::Status CheckPage(const StepRecord& map, const StepRequest::Map& page) {
  if (page.offset() > map.next_offset()) {
    return InvalidField("map.offset",
                        fmt::format("must be at most {}, the next item that the step needs", map.next_offset()));
  }
  const uint32_t end = page.offset() + static_cast<uint32_t>(page.tasks_size());
  if (end > kMaxChildren)
    return InvalidField("map.tasks", fmt::format("a fan-out can have at most {} tasks", kMaxChildren));
  const uint32_t known = map.children();
  const bool differs = page.offset() < known && known <= end &&
                       page.fingerprints(static_cast<int>(known - 1 - page.offset())) != map.fingerprint();
  if (!differs && !(page.last() && end < known) && !(map.sealed() && end > known)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("the items of step {} have changed since an earlier run; compute them inside a step, or start the "
                  "step over with `workflow retry --from`",
                  map.name()));
}

// `step` is null if it is new.
absl::Status CheckRequest(Env& env, const Flow& flow, const StepRecord* step, const StepRequest& request) {
  if (step == nullptr && flow.journal.steps_size() >= kMaxSteps) {
    return absl::InvalidArgumentError(
        fmt::format("a task can have at most {} steps; use a fan-out, or continue in a follow-up task", kMaxSteps));
  }
  if (step != nullptr && step->kind() != static_cast<uint32_t>(KindOf(request))) {
    return absl::FailedPreconditionError(fmt::format(
        "step {} was another kind of step in an earlier run; give the new step its own name", step->name()));
  }
  if (request.has_call()) return CheckChild(env, flow, request.call());
  if (!request.has_map()) return absl::OkStatus();
  for (const v1::TaskSpec& spec : request.map().tasks()) RETURN_IF_ERROR(CheckChild(env, flow, spec));
  return CheckPage(step != nullptr ? *step : StepRecord::default_instance(), request.map());
}

absl::Status AddPage(Env& env, Flow* flow, StepRecord* map, const StepRequest::Map& page) {
  if (!IsRunning(*map) || map->sealed() || map->broken()) return absl::OkStatus();
  env.journals.Changed(flow);
  map->set_max_failures(page.max_failures());
  if (map->type().empty() && !page.tasks().empty()) map->set_type(TypeOf(page.tasks(0)));
  ChildBuilder builder(*flow, *map, env.context.clock.offset);
  for (auto i = static_cast<int>(map->next_offset() - page.offset()); i < page.tasks_size(); ++i) {
    ASSIGN_OR_RETURN(const bool started, StartNextChild(env, flow, map, builder, page.tasks(i)));
    if (!started) return absl::OkStatus();
    if (map->next_offset() == map->children()) map->set_fingerprint(page.fingerprints(i));
  }
  if (page.last()) map->clear_full_queue();
  map->set_sealed(page.last());
  env.SettleMap(flow, map);
  return absl::OkStatus();
}

void StartHandlerStep(Env& env, Flow* flow, StepRecord* step, const StepRequest& request) {
  if (request.has_run()) {
    const v1::StepValue& result = request.run().result();
    step->set_start_time(std::max<Time>(env.now() - ToSpan(request.run().duration()), 1));
    if (request.run().has_error())
      return env.FailStep(flow, step, request.run().error().type(), request.run().error().message());
    env.journals.SetValue(flow, result.data(), result.content_type(), step->mutable_value());
    env.EndStep(flow, step, v1::STEP_STATE_COMPLETED);
  } else if (request.has_sleep()) {
    StartWait(env, flow, step, &request.sleep());
  } else if (request.has_signal()) {
    step->set_type(request.signal().name());
    StartWait(env, flow, step, request.signal().has_timeout() ? &request.signal().timeout() : nullptr);
  } else if (request.has_call()) {
    step->set_type(TypeOf(request.call()));
    StartCall(env, flow, step, request.call());
  } else {
    env.StartStep(flow, step);
  }
}

}  // namespace

absl::StatusOr<v1::ReadStepsResponse> ReadSteps(Env& env, TaskId task, FencingToken token) {
  ASSIGN_OR_RETURN(const Lease* lease, env.CheckLease(task, token));
  v1::ReadStepsResponse response;
  if (!lease->exceptional) return response;
  ASSIGN_OR_RETURN(const Flow* flow, LoadRunningFlow(env, task));
  for (const StepRecord& step : flow->journal.steps()) ShowToWorker(env, step, response.add_steps());
  return response;
}

absl::StatusOr<v1::ApplyStepResponse> ApplyStep(Env& env, const ApplyStepCommand& command) {
  const StepRequest& request = *command.request;
  ASSIGN_OR_RETURN(Lease * lease, env.CheckLease(command.task, command.token));
  ASSIGN_OR_RETURN(Flow * flow, LoadRunningFlow(env, command.task));
  StepRecord* step = flow->FindStep(request.name());
  RETURN_IF_ERROR(CheckRequest(env, *flow, step, request));
  if (step == nullptr) {
    const CoreState& state = env.context.state;
    ASSIGN_OR_RETURN(const TypeId type, env.enqueuer.TypeFor(std::string(state.TypeName(lease->type)),
                                                             WithStepsLabel(state.TypeLabels(lease->type)),
                                                             flow->definition->spec.queue()));
    env.lifecycle.NoteStep(lease, type);
    flow->journal.clear_discarded();  // by DropCallback
    if (flow->journal.steps().empty()) flow->journal.set_start_time(lease->start_time);
    step = flow->journal.add_steps();
    step->set_id(flow->NewId());
    step->set_name(request.name());
    step->set_kind(KindOf(request));
    step->set_state(v1::STEP_STATE_PENDING);
  }
  if (IsPending(*step)) StartHandlerStep(env, flow, step, request);
  if (request.has_map()) RETURN_IF_ERROR(AddPage(env, flow, step, request.map()));
  v1::ApplyStepResponse response;
  ShowToWorker(env, *step, response.mutable_step());
  return response;
}

absl::StatusOr<Time> AwaitSteps(Env& env, TaskId task, const std::vector<std::string>& names) {
  ASSIGN_OR_RETURN(Flow * flow, LoadRunningFlow(env, task));
  std::vector<StepRecord*> awaited;
  for (const std::string& name : names) {
    const StepRecord* step = awaited.emplace_back(flow->FindStep(name));
    if (step == nullptr || IsPending(*step))
      return InvalidField("snoozed.steps", fmt::format("step {} has not been started", name));
    if (IsRunning(*step) && IsMap(*step) && !step->sealed() && !step->broken() && step->full_queue() == 0) {
      return InvalidField("snoozed.steps",
                          fmt::format("step {} can never end, because its last page is missing", name));
    }
  }
  if (awaited.empty()) return InvalidField("snoozed.steps", "is empty");
  for (StepRecord& step : *flow->journal.mutable_steps()) step.clear_awaited();
  for (StepRecord* step : awaited) step->set_awaited(true);
  env.journals.Changed(flow);
  return HandlerDue(env, *flow);
}

Time HandlerDue(Env& env, const Flow& flow) {
  Time due = kNever;
  for (const StepRecord& step : flow.journal.steps()) {
    if (!step.awaited()) continue;
    if (!IsRunning(step) || (step.full_queue() != 0 && PollRoom(env, flow, step))) return env.now();
    due = std::min<Time>(due, step.wake_time() != 0 ? step.wake_time() : kIndefinite);
  }
  // Nothing is awaited only if a repair has lost the step.
  return due == kNever ? env.now() : due;
}

}  // namespace penstock::broker::flows
