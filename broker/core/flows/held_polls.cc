#include "broker/core/flows/held_polls.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <variant>

#include "absl/container/flat_hash_map.h"
#include "broker/core/dispatch/sessions.h"
#include "broker/core/flows/handler_steps.h"
#include "broker/core/flows/select.h"

namespace penstock::broker::flows {
namespace {

// A longer journal takes longer to replay, so it is worth a longer hold.
constexpr Span kHoldBase = kSecond;
constexpr Span kHoldPerStep = 10 * kMilli;
constexpr Span kHoldMax = 10 * kSecond;
// Most signals take long, so only a costly replay justifies a hold for them.
constexpr int kMinStepsToHoldForSignal = 20;
constexpr size_t kHeldPollsPerSession = 500;

// A hold uses at most half of what is left of the run timeout, because a suspended task would not time out.
Span HoldDuration(const Flow& flow, const Lease& lease, Time now) {
  // The lease rounds its timeout up, and has none after a restart of the broker.
  const Span left = lease.start_time + (Span{lease.run_timeout_seconds} - 1) * kSecond - now;
  return std::min<Span>({kHoldBase + kHoldPerStep * flow.journal.steps_size(), kHoldMax, left / 2});
}

// Whether the running step may well end by `deadline`.
bool MayEndSoon(const Flow& flow, const StepRecord& step, Time deadline) {
  if (step.kind() == v1::STEP_KIND_SLEEP) return step.wake_time() <= deadline;
  if (step.kind() == v1::STEP_KIND_SIGNAL) return flow.journal.steps_size() >= kMinStepsToHoldForSignal;
  return step.kind() == v1::STEP_KIND_CALL || (IsMap(step) && step.full_queue() == 0);
}

// The steps of a poll, with the cases of its selects.
std::vector<const StepRecord*> PolledSteps(Flow* flow, const v1::ApplyStepRequest::Poll& poll) {
  std::vector<const StepRecord*> steps;
  for (const std::string& name : poll.waits()) {
    const StepRecord* step = flow->FindStep(name);
    if (step == nullptr) continue;
    steps.push_back(step);
    for (const StepRecord* each : CasesOf(flow, *step)) steps.push_back(each);
  }
  return steps;
}

// Whether the worker has prefetched a task that waits for the concurrency limit of its type.
bool ExceedsTypeLimit(CoreState& state, const Session& session) {
  const LeaseList& leases = state.LeasesOf(session.number);
  if (session.type_credits.empty() || leases.started == leases.count) return false;
  absl::flat_hash_map<std::string_view, uint32_t> counts;
  for (uint32_t index = leases.first; index != kNoLease; index = state.LeaseAt(index).next) {
    ++counts[state.TypeName(state.LeaseAt(index).type)];
  }
  return std::any_of(session.types.begin(), session.types.end(), [&](const HandledType& type) {
    return type.max_concurrency > 0 && counts[std::string_view(type.type)] > type.max_concurrency;
  });
}

// Whether an operator has moved the running task to another release, which takes over when this run ends.
bool WasMoved(Env& env, const Lease& lease) {
  const auto task = env.lifecycle.Load(lease.task);
  if (!task.ok() || !task->record) return false;  // the end of the run reports an error
  const std::string& release = task->record->release();
  return !release.empty() && release != env.release_of_worker(lease);
}

// Appending these bytes to a serialized response of either step call sets its StepHistory.can_hold.
std::string SerializeCanHold() {
  static_assert(int{v1::ReadStepsResponse::kHistoryFieldNumber} == int{v1::ApplyStepResponse::kHistoryFieldNumber});
  v1::ApplyStepResponse response;
  response.mutable_history()->set_can_hold(true);
  return response.SerializeAsString();
}

}  // namespace

void HeldPolls::Respond(const GetStepsCommand& command, const absl::StatusOr<v1::ReadStepsResponse>& response) {
  if (!response.ok()) return env_.context.ReplyTo(command.ticket, response.status());
  Send(command.ticket, command.task, response->SerializeAsString(), response->has_history());
}

void HeldPolls::Respond(const ApplyStepCommand& command, const absl::StatusOr<v1::ApplyStepResponse>& response) {
  if (!response.ok()) return env_.context.ReplyTo(command.ticket, response.status());
  // The handler has moved on, so its earlier waits must not take a signal.
  if (polls_.contains(command.task)) Release(command.task);
  if (command.request->poll().hold() && Hold(command, *response, kNever)) return;
  Send(command.ticket, command.task, response->SerializeAsString(), response->has_history());
}

bool HeldPolls::Hold(const ApplyStepCommand& command, const v1::ApplyStepResponse& response, Time deadline) {
  const v1::ApplyStepRequest::Poll& poll = command.request->poll();
  const Lease& lease = *env_.context.state.FindLease(command.task);
  if (env_.context.options.paused || lease.cancel_requested || !HasRoom(lease.session)) return false;
  if (response.history().last_sequence() != poll.seen()) return false;
  const auto loaded = env_.journals.Load(command.task);  // cached by the poll
  if (!loaded.ok()) return false;
  Flow* flow = *loaded;
  if (deadline == kNever) deadline = env_.now() + HoldDuration(*flow, lease, env_.now());
  const std::vector<const StepRecord*> steps = PolledSteps(flow, poll);
  Time wake = kNever;
  for (const StepRecord* step : steps) {
    if (!IsRunning(*step)) return false;  // a suspension would end at once
    if (step->wake_time() == 0) continue;
    wake = std::min<Time>(wake, step->wake_time());
    // The next attempt of a `run` step is no outcome, and must not be late.
    if (step->kind() == v1::STEP_KIND_RUN) deadline = std::min<Time>(deadline, step->wake_time());
  }
  wake = std::min(wake, deadline);
  const auto may_end_soon = [&](const StepRecord* step) { return MayEndSoon(*flow, *step, deadline); };
  if (wake <= env_.now() || std::none_of(steps.begin(), steps.end(), may_end_soon)) return false;
  if (WasMoved(env_, lease)) return false;
  polls_.emplace(command.task, HeldPoll{command, lease.session, deadline, wake, response.SerializeAsString()});
  by_session_[lease.session].insert(command.task);
  wakes_.insert({wake, command.task});
  return true;
}

void HeldPolls::Advance(Sessions& sessions) {
  // After a skip of the test clock, the suspension applies the timers and deadlines that have passed.
  if (stopped_ || env_.context.now.follows_skip) {
    while (!polls_.empty()) Release(polls_.begin()->first);
  }
  while (!wakes_.empty() && wakes_.begin()->first <= env_.now()) Repeat(wakes_.begin()->second);
  while (!changed_.empty()) Repeat(*changed_.begin());
  std::vector<TaskId> displaced;
  for (const auto& [session, tasks] : by_session_) {
    if (!HasSpareSlot(sessions.Find(session))) displaced.insert(displaced.end(), tasks.begin(), tasks.end());
  }
  for (const TaskId task : displaced) Release(task);
  OfferHolds(sessions);
}

bool HeldPolls::HasSpareSlot(const Session* session) const {
  if (stopped_ || session == nullptr || session->stream.empty() || session->draining) return false;
  CoreState& state = env_.context.state;
  if (state.LeasesOf(session->number).count + session->stuck_tasks.size() >= session->concurrency) return false;
  const auto has_backlog = [&](const std::string& name) {
    const QueueState* queue = state.FindQueue(name);
    return queue != nullptr && queue->counters.available > 0;
  };
  return std::none_of(session->queues.begin(), session->queues.end(), has_backlog) &&
         !ExceedsTypeLimit(state, *session);
}

bool HeldPolls::HasRoom(SessionNumber session) const {
  const auto found = by_session_.find(session);
  return found == by_session_.end() || found->second.size() < kHeldPollsPerSession;
}

void HeldPolls::Repeat(TaskId task) {
  const HeldPoll poll = Remove(task);
  const Ticket ticket = poll.command.ticket;
  const Lease* lease = env_.context.state.FindLease(task);
  // A cancelled handler would not see the signal that a poll takes.
  if (lease != nullptr && lease->cancel_requested) return Send(ticket, task, poll.response, /*with_history=*/false);
  const absl::StatusOr<v1::ApplyStepResponse> response = ApplyStep(env_, poll.command);
  if (!response.ok()) return env_.context.ReplyTo(ticket, response.status());
  if (Hold(poll.command, *response, poll.deadline)) return;
  Send(ticket, task, response->SerializeAsString(), /*with_history=*/true);
}

HeldPolls::HeldPoll HeldPolls::Remove(TaskId task) {
  const auto found = polls_.find(task);
  HeldPoll poll = std::move(found->second);
  polls_.erase(found);
  wakes_.erase({poll.wake, task});
  changed_.erase(task);
  const auto tasks = by_session_.find(poll.session);
  tasks->second.erase(task);
  if (tasks->second.empty()) by_session_.erase(tasks);
  return poll;
}

void HeldPolls::Release(TaskId task) {
  HeldPoll poll = Remove(task);
  Send(poll.command.ticket, task, std::move(poll.response), /*with_history=*/false);
}

void HeldPolls::Send(Ticket ticket, TaskId task, std::string response, bool with_history) {
  if (with_history && !env_.context.options.paused) responses_.emplace_back(env_.context.effects.replies.size(), task);
  env_.context.ReplyTo(ticket, WorkflowReply{std::move(response), {}, std::exchange(env_.started_cooldowns, {})});
}

void HeldPolls::OfferHolds(Sessions& sessions) {
  for (const auto& [position, task] : responses_) {
    const Lease* lease = env_.context.state.FindLease(task);
    if (lease == nullptr || lease->cancel_requested || !HasRoom(lease->session)) continue;
    if (!HasSpareSlot(sessions.Find(lease->session))) continue;
    std::get<WorkflowReply>(env_.context.effects.replies[position].value).response += SerializeCanHold();
  }
  responses_.clear();
}

}  // namespace penstock::broker::flows
