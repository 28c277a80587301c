#include "broker/core/flows/explain.h"

#include <algorithm>
#include <string>
#include <utility>

#include "broker/core/quota/enforce.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

using ReasonCode = WaitReason::Code;
constexpr size_t kStepsExplained = 10;

WaitReason MakeReason(ReasonCode code, std::string text, Time until = 0) {
  return {code, std::move(text), {}, "", until};
}

absl::StatusOr<TaskId> FirstUnfinishedChild(Env& env, const Flow& flow, const StepRecord& step) {
  if (!IsMap(step)) return TaskId(step.task_id());
  for (uint32_t first = 0; UnfinishedChildren(step) > 0 && first < step.children(); first += kPageChildren) {
    ASSIGN_OR_RETURN(const ChildPage page, env.journals.ReadPage(flow, step, first));
    const size_t slot = page.states.find(static_cast<char>(v1::STEP_STATE_RUNNING));
    if (slot != std::string::npos) return page.ids[slot];
  }
  return TaskId();
}

WaitReason ReasonOfStep(Env& env, const StepRecord& step, TaskId child) {
  const std::string left = penstock::FormatDuration(ToDuration(std::max<Span>(step.wake_time() - env.now(), 0)));
  if (step.kind() == v1::STEP_KIND_SLEEP) {
    return MakeReason(ReasonCode::kSleep, fmt::format("step {} is sleeping for another {}", step.name(), left),
                      step.wake_time());
  }
  if (step.cost_taken() || step.cost_yielded()) {
    return MakeReason(
        ReasonCode::kThrottled,
        fmt::format("step {} is waiting for a rate limit to admit its cost, for another {}", step.name(), left),
        step.wake_time());
  }
  if (step.kind() == v1::STEP_KIND_RUN) {
    return MakeReason(
        ReasonCode::kSleep,
        fmt::format("step {} is retried in {}; its attempt {} failed", step.name(), left, step.attempts()),
        step.wake_time());
  }
  if (step.kind() == v1::STEP_KIND_CALLBACK) {
    return MakeReason(ReasonCode::kSignal, "the task is waiting for a callback, and times out in " + left,
                      step.wake_time());
  }
  if (step.kind() == v1::STEP_KIND_SIGNAL) {
    return MakeReason(ReasonCode::kSignal,
                      fmt::format("step {} is waiting for signal {}, {}", step.name(), step.type(),
                                  step.wake_time() != 0 ? "and times out in " + left : "without a timeout"),
                      step.wake_time());
  }
  if (const QueueState* full = env.context.state.FindQueue(QueueId(step.full_queue()))) {
    const Quota* limit = quota::DelayFanOut(env.context, *full, UnfinishedChildren(step) > 0, /*resuming=*/true);
    return MakeReason(ReasonCode::kQueueFull,
                      fmt::format("step {} has enqueued {} tasks and is waiting for room in {}queue {}{}", step.name(),
                                  step.children(), limit != nullptr ? fmt::format("quota {} of ", limit->name) : "",
                                  full->name, full->paused() ? ", which is paused" : ""));
  }
  const std::string what = IsMap(step) ? fmt::format("{} of {} tasks", UnfinishedChildren(step), step.children())
                                       : "task " + child.ToString();
  return MakeReason(ReasonCode::kChildren, fmt::format("step {} is waiting for {} ({}){}", step.name(), what,
                                                       step.type(), step.cancelling() ? " to stop" : ""));
}

WaitReason ReasonOfStop(const Env& env, const StoredTask& task) {
  const records::TaskRecord::Stop& stop = task.record->stop();
  const Time replay = task.record->run_time() < kIndefinite ? task.record->run_time() : 0;
  const std::string next =
      replay != 0 ? "it is replayed in " + penstock::FormatDuration(ToDuration(std::max<Span>(replay - env.now(), 0)))
                  : fmt::format("after a fix, use `penstock workflow retry {}`", task.id.ToString());
  return MakeReason(ReasonCode::kStopped,
                    fmt::format("the workflow is stopped{}: {}; {}",
                                stop.step().empty() ? "" : " at step " + stop.step(), stop.message(), next),
                    replay);
}

absl::Status AddChildReasons(Explainer& explainer, TaskId child, std::vector<WaitReason>* reasons) {
  auto reply = explainer.Explain(child);
  if (absl::IsNotFound(reply.status())) return absl::OkStatus();  // purged; the janitor is about to report it
  RETURN_IF_ERROR(reply.status());
  if (reply->reasons.empty()) {
    reply->reasons.push_back(
        MakeReason(ReasonCode::kChildren, reply->state == State::kRunning ? "it is running" : "it is about to run"));
  }
  for (WaitReason& reason : reply->reasons) {
    // The reasons of deeper descendants name their task already.
    if (!reason.text.starts_with("task ")) reason.text = fmt::format("task {}: {}", child.ToString(), reason.text);
    if (reason.tasks.empty()) reason.tasks = {child};
    reasons->push_back(std::move(reason));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::vector<WaitReason>> ExplainBlocked(Env& env, Explainer& explainer, const StoredTask& task) {
  if (task.stopped()) return std::vector<WaitReason>{ReasonOfStop(env, task)};
  ASSIGN_OR_RETURN(const Flow* flow, env.Define(task));
  const bool awaits_all = flow->definition->graph || flow->journal.has_ending();
  std::vector<WaitReason> reasons;
  bool descended = false;
  std::vector<const StepRecord*> steps;
  for (const StepRecord& step : flow->journal.steps()) {
    const bool awaited = IsCase(step) ? !step.unused() : step.awaited() && step.kind() != v1::STEP_KIND_SELECT;
    if (IsRunning(step) && (awaits_all || awaited)) steps.push_back(&step);
  }
  if (steps.size() > kStepsExplained) {
    // Steps that will end on their own must not hide those that are stuck.
    std::stable_partition(steps.begin(), steps.end(), [&](const StepRecord* step) {
      return step->wake_time() == 0 && env.context.state.FindLease(TaskId(step->task_id())) == nullptr;
    });
  }
  for (size_t i = 0; i < std::min(steps.size(), kStepsExplained); ++i) {
    const StepRecord& step = *steps[i];
    ASSIGN_OR_RETURN(const TaskId child, FirstUnfinishedChild(env, *flow, step));
    reasons.push_back(ReasonOfStep(env, step, child));
    if (step.kind() == v1::STEP_KIND_SIGNAL && !flow->journal.signals().empty()) {
      reasons.back().text += fmt::format("; signal {} is unread", flow->journal.signals(0).name());
    }
    if (flow->journal.has_ending() && !step.cancelling())
      reasons.back().text +=
          IsDeferred(step) ? "; this is a deferred cleanup" : "; the workflow is ending, but this step always runs";
    if (child.empty()) continue;
    reasons.back().tasks = {child};
    // Following only one nested workflow per level bounds the work.
    const auto stored = env.lifecycle.Load(child);
    if (stored.ok() && stored->blocked() && std::exchange(descended, true)) continue;
    RETURN_IF_ERROR(AddChildReasons(explainer, child, &reasons));
  }
  if (steps.size() > kStepsExplained) {
    reasons.push_back(
        MakeReason(ReasonCode::kChildren, fmt::format("other unfinished steps: {}", steps.size() - kStepsExplained)));
  }
  const stuck::Hold* hold = env.lifecycle.stuck_table().FindInWorkflow(task.id);
  if (reasons.empty() && hold != nullptr) reasons.push_back(StuckHandlerReason(*hold));
  if (reasons.empty()) reasons.push_back(MakeReason(ReasonCode::kTurn, "the broker is about to continue the workflow"));
  return reasons;
}

}  // namespace penstock::broker::flows
