#include "broker/core/flows/handler_steps.h"

#include <algorithm>
#include <string_view>

#include "absl/container/flat_hash_set.h"
#include "broker/core/files/task_files.h"
#include "broker/core/flows/children.h"
#include "broker/core/flows/deferred.h"
#include "broker/core/flows/history.h"
#include "broker/core/flows/replay_views.h"
#include "broker/core/flows/run_steps.h"
#include "broker/core/flows/select.h"
#include "broker/core/flows/signals.h"
#include "broker/core/output/streams.h"
#include "broker/core/releases/pins.h"
#include "broker/core/timeouts/restart.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

using StepRequest = v1::ApplyStepRequest;

v1::StepKind KindOf(const StepRequest& request) {
  if (request.has_run() || request.has_start()) return v1::STEP_KIND_RUN;
  if (request.has_select()) return v1::STEP_KIND_SELECT;
  if (request.has_deferred()) return v1::STEP_KIND_DEFER;
  if (request.has_sleep()) return v1::STEP_KIND_SLEEP;
  if (request.has_signal()) return v1::STEP_KIND_SIGNAL;
  return request.has_call() ? v1::STEP_KIND_CALL : v1::STEP_KIND_MAP;
}

// `ordered`: the worker follows the history.
absl::StatusOr<Flow*> LoadRunningFlow(Env& env, const Lease& lease, bool ordered) {
  ASSIGN_OR_RETURN(Flow * flow, env.Define(lease.task));
  records::JournalRecord& journal = flow->journal;
  if (env.context.options.paused || journal.steps().empty()) return flow;
  if (journal.idle() || (ordered && !journal.ordered())) {
    journal.clear_idle();
    journal.set_ordered(true);
    env.journals.Changed(flow);
  }
  ForgetUnhandledFailures(env, flow, lease.token);
  ResolveWaits(env, flow);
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
absl::Status CheckRequest(Env& env, Flow* flow, const StepRecord* step, const StepRequest& request) {
  if (step != nullptr && (IsCase(*step) || step->kind() != static_cast<uint32_t>(KindOf(request)))) {
    return absl::FailedPreconditionError(fmt::format(
        "step {} was another kind of step in an earlier run; restore it, or put the change behind `patched`",
        step->name()));
  }
  ASSIGN_OR_RETURN(const int cases, request.has_select() ? CheckSelect(env, flow, step, request) : 0);
  if (flow->journal.steps_size() + (step == nullptr ? 1 : 0) + cases > kMaxSteps) {
    return absl::InvalidArgumentError(
        fmt::format("a task can have at most {} steps; use a fan-out, or continue in a follow-up task", kMaxSteps));
  }
  if (request.has_call()) return CheckChild(env, *flow, request.call());
  if (request.has_deferred() && step == nullptr) RETURN_IF_ERROR(env.lifecycle.files().CheckInputs(request.deferred()));
  if (request.has_deferred()) return CheckChild(env, *flow, request.deferred());
  if (!request.has_map()) return absl::OkStatus();
  for (const v1::TaskSpec& spec : request.map().tasks()) RETURN_IF_ERROR(CheckChild(env, *flow, spec));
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
  if (request.has_select()) {
    StartSelect(env, flow, step, request.select());
  } else if (request.has_deferred()) {
    RegisterDeferred(env, flow, step, request.deferred());
  } else if (request.has_sleep()) {
    StartWait(env, flow, step, &request.sleep());
  } else if (request.has_signal()) {
    step->set_type(request.signal().name());
    StartWait(env, flow, step, request.signal().has_timeout() ? &request.signal().timeout() : nullptr);
  } else if (request.has_call()) {
    step->set_type(TypeOf(request.call()));
    StartCall(env, flow, step, request.call());
  } else if (request.has_map()) {
    env.StartStep(flow, step);
  }
}

// Whether the request stores something that no later run repeats. `step` is null if it is new.
bool MakesProgress(const StepRecord* step, const StepRequest& request) {
  const StepRequest::Run& run = request.run();
  if (request.has_start() || (run.has_error() && request.has_origin() && !run.has_retry_policy())) return false;
  return step == nullptr || IsPending(*step) || (request.has_run() && AcceptsRun(*step, run));
}

absl::Status NoteProgress(Env& env, Flow* flow, Lease* lease) {
  ASSIGN_OR_RETURN(const TypeId type, releases::TypeAtStep(env, *lease));
  env.lifecycle.NoteStep(lease, type);
  flow->journal.set_progress_token(lease->token.value());
  return absl::OkStatus();
}

// Gives a stored wait the name of the request, unless an earlier request has done so.
absl::Status RenameWait(Env& env, Flow* flow, const StepRequest& request) {
  const StepRequest::Signal& signal = request.signal();
  if (signal.replaces().empty() || flow->FindStep(request.name()) != nullptr) return absl::OkStatus();
  StepRecord* wait = flow->FindStep(signal.replaces());
  if (wait == nullptr || IsCase(*wait) || wait->kind() != v1::STEP_KIND_SIGNAL || wait->type() != signal.name()) {
    return absl::FailedPreconditionError(
        fmt::format("step {} cannot replace step {}, which is not a wait for signal {}", request.name(),
                    signal.replaces(), signal.name()));
  }
  wait->set_name(request.name());
  env.journals.Changed(flow);
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> NewPatches(const Flow& flow, const StepRequest& request) {
  if (request.patches().empty()) return std::vector<std::string>();
  const auto& stored = flow.journal.patches();
  absl::flat_hash_set<std::string_view> known(stored.begin(), stored.end());
  std::vector<std::string> added;
  for (const std::string& name : request.patches()) {
    if (known.insert(name).second) added.push_back(name);
  }
  if (std::ssize(known) <= kMaxSteps) return added;
  return InvalidField("patches",
                      fmt::format("a task can have at most {}; give a change in a loop one name", kMaxSteps));
}

void StorePatches(Env& env, Flow* flow, const std::vector<std::string>& names) {
  if (names.empty() || flow->journal.steps().empty()) return;
  for (const std::string& name : names) flow->journal.add_patches(name);
  env.journals.Changed(flow);
}

absl::Status RestartRunTimeout(Env& env, Flow* flow, Lease* lease, v1::ApplyStepResponse* response) {
  if (flow->timed_run != lease->token) {
    ASSIGN_OR_RETURN(const StoredTask task, env.lifecycle.Load(lease->task));
    if (task.block == nullptr) return absl::DataLossError("the task's block is missing");
    const QueueState* queue = env.context.state.FindQueue(lease->queue);
    const SlotExtras& extras = task.extras();
    flow->timed_run = lease->token;
    flow->run_timeout = extras.run_timeout != 0 ? extras.run_timeout : queue->settings.run_timeout;
    flow->life_end =
        extras.life_timeout != 0 ? Lifecycle::LifeEnd(extras, lease->create_time, task.record.get(), queue) : kNever;
  }
  const Span timeout = std::max<Span>(std::min<Span>(flow->run_timeout, flow->life_end - env.now()), 1);
  timeouts::Restart(env.context, lease, timeout);
  ShowSpan(timeout, response->mutable_run_timeout());
  return absl::OkStatus();
}

absl::StatusOr<StepRecord*> StoreStep(Env& env, Flow* flow, Lease* lease, const StepRequest& request) {
  records::JournalRecord& journal = flow->journal;
  RETURN_IF_ERROR(RenameWait(env, flow, request));
  StepRecord* step = flow->FindStep(request.name());
  RETURN_IF_ERROR(CheckRequest(env, flow, step, request));
  RETURN_IF_ERROR(CheckStart(env, *lease, step, request.start()));
  if (journal.steps().empty()) RETURN_IF_ERROR(env.lifecycle.streams().CheckFirstStep(*lease));
  if (MakesProgress(step, request)) {
    RETURN_IF_ERROR(NoteProgress(env, flow, lease));
  } else if (journal.steps().empty()) {
    env.lifecycle.NoteProvisionalStep(lease);
  }
  if (journal.steps().empty()) {
    journal.clear_discarded();  // by DropAllSteps
    // The report that the handler has started may arrive after its first step.
    const Time step_start = std::max<Time>(env.now() - ToSpan(request.run().duration()), lease->create_time);
    journal.set_start_time(lease->started ? std::min(lease->start_time, step_start) : step_start);
  }
  if (step == nullptr) step = flow->AddStep(request.name(), KindOf(request));
  if (IsPending(*step) && request.has_origin()) {
    journal.set_ordered(true);
    step->set_after_sequence(request.origin().after_sequence());
    step->set_origin_delay(ToSpan(request.origin().delay()));
    env.journals.Changed(flow);
  }
  if (request.has_run() && AcceptsRun(*step, request.run())) StoreRun(env, flow, step, *lease, request);
  if (IsPending(*step)) StartHandlerStep(env, flow, step, request);
  const uint32_t children = step->children();
  if (request.has_map()) RETURN_IF_ERROR(AddPage(env, flow, step, request.map()));
  if (step->children() > children) RETURN_IF_ERROR(NoteProgress(env, flow, lease));
  ResolveWaits(env, flow);
  return step;
}

// Returns whether the body may run. A step that starts only once is progress, because no later run repeats it.
absl::StatusOr<bool> ApplyStart(Env& env, Flow* flow, StepRecord* step, Lease* lease, const StepRequest::Start& start) {
  if (HasEnded(*step) || !StartBody(env, flow, step, lease, start)) return false;
  if (start.once()) RETURN_IF_ERROR(NoteProgress(env, flow, lease));
  return true;
}

absl::Status MarkHandled(Env& env, Flow* flow, Lease* lease, const StepRequest& request) {
  for (const std::string& name : request.handled()) {
    StepRecord* step = flow->FindStep(name);
    if (step == nullptr || step->state() != v1::STEP_STATE_FAILED || step->handled()) continue;
    // Every replay must call the step from now on, so the task stays on this release.
    if (!env.context.state.IsStartedHandler(lease->type)) {
      ASSIGN_OR_RETURN(const TypeId type, releases::TypeAtStep(env, *lease));
      env.lifecycle.NoteStep(lease, type);
    }
    step->set_handled(true);
    env.journals.Changed(flow);
  }
  return absl::OkStatus();
}

absl::Status PollHistory(Env& env, Flow* flow, const StepRequest::Poll& poll) {
  if (poll.seen() < flow->journal.last_sequence()) return absl::OkStatus();
  std::vector<StepRecord*> used;
  for (const std::string& name : poll.waits()) {
    if (used.emplace_back(flow->FindStep(name)) == nullptr) {
      return InvalidField("poll.waits", fmt::format("step {} has not been started", name));
    }
  }
  SetUsedWaits(env, flow, used);
  AdvanceHistory(env, flow, /*polling=*/true);
  return absl::OkStatus();
}

void StoreSuspension(Env& env, Flow* flow, const std::vector<StepRecord*>& awaited) {
  records::JournalRecord& journal = flow->journal;
  for (StepRecord& step : *journal.mutable_steps()) step.clear_awaited();
  uint32_t seen = journal.last_sequence();
  for (StepRecord* step : awaited) {
    step->set_awaited(true);
    if (step->sequence() != 0) seen = std::min(seen, step->sequence() - 1);
  }
  journal.set_suspended_sequence(seen);
  journal.set_idle(journal.ordered() && seen == journal.last_sequence());
  SetUsedWaits(env, flow, awaited);
  ResolveWaits(env, flow);
  env.journals.Changed(flow);
}

}  // namespace

absl::StatusOr<v1::ReadStepsResponse> ReadSteps(Env& env, const GetStepsCommand& command) {
  ASSIGN_OR_RETURN(const Lease* lease, env.CheckLease(command.task, command.token.value_or(FencingToken())));
  v1::ReadStepsResponse response;
  if (command.ordered) response.mutable_history()->set_steps_left(kMaxSteps);
  if (!lease->exceptional && command.results_from.empty()) return response;
  ASSIGN_OR_RETURN(Flow * flow, LoadRunningFlow(env, *lease, command.ordered));
  if (command.results_from.empty()) {
    ShowAllSteps(env, *flow, command.ordered, response.mutable_steps());
    *response.mutable_patches() = flow->journal.patches();
  } else if (const StepRecord* first = flow->FindStep(command.results_from)) {
    RETURN_IF_ERROR(ShowResultsFrom(env, *flow, *first, response.mutable_steps()));
  } else {
    return InvalidField("results_from", fmt::format("step {} has not been started", command.results_from));
  }
  if (!command.ordered) return response;
  ShowHistory(*flow, response.mutable_history());
  if (flow->journal.has_suspended_sequence()) response.set_suspended_sequence(flow->journal.suspended_sequence());
  return response;
}

absl::StatusOr<v1::ApplyStepResponse> ApplyStep(Env& env, const ApplyStepCommand& command) {
  const StepRequest& request = *command.request;
  const bool ordered = request.has_origin() || request.has_poll();
  ASSIGN_OR_RETURN(Lease * lease, env.CheckLease(command.task, command.token));
  ASSIGN_OR_RETURN(Flow * flow, LoadRunningFlow(env, *lease, ordered));
  ASSIGN_OR_RETURN(const std::vector<std::string> patches, NewPatches(*flow, request));
  RETURN_IF_ERROR(MarkHandled(env, flow, lease, request));
  v1::ApplyStepResponse response;
  bool advanced = true;
  if (request.has_poll()) {
    RETURN_IF_ERROR(PollHistory(env, flow, request.poll()));
    ShowStepsAfter(env, *flow, request.poll().seen(), response.mutable_ended());
    advanced = !response.ended().empty();
  } else {
    ASSIGN_OR_RETURN(StepRecord * step, StoreStep(env, flow, lease, request));
    if (request.has_start()) {
      ASSIGN_OR_RETURN(advanced, ApplyStart(env, flow, step, lease, request.start()));
    }
    ShowToWorker(env, *flow, *step, response.mutable_step());
    if (request.has_start() && advanced) response.mutable_step()->clear_retry_delay();
  }
  StorePatches(env, flow, patches);
  if (advanced) RETURN_IF_ERROR(RestartRunTimeout(env, flow, lease, &response));
  if (ordered) ShowHistory(*flow, response.mutable_history());
  return response;
}

absl::StatusOr<Time> AwaitSteps(Env& env, TaskId task, const std::vector<std::string>& names) {
  const Lease& lease = *env.context.state.FindLease(task);
  ASSIGN_OR_RETURN(Flow * flow, LoadRunningFlow(env, lease, /*ordered=*/false));
  std::vector<StepRecord*> awaited;
  for (const std::string& name : names) {
    const StepRecord* step = awaited.emplace_back(flow->FindStep(name));
    if (step == nullptr || IsPending(*step) || IsCase(*step))
      return InvalidField("snoozed.steps", fmt::format("step {} has not been started", name));
    if (IsRunning(*step) && IsMap(*step) && !step->sealed() && !step->broken() && step->full_queue() == 0) {
      return InvalidField("snoozed.steps",
                          fmt::format("step {} can never end, because its last page is missing", name));
    }
  }
  if (awaited.empty()) return InvalidField("snoozed.steps", "is empty");
  StoreSuspension(env, flow, awaited);
  if (flow->journal.progress_token() == lease.token.value()) env.count_outcome(lease, nullptr);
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
