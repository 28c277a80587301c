#include "worker/hooks/attempt.h"

#include <utility>

#include "client/trace_context.h"
#include "common/logging.h"
#include "penstock/v1/worker_service.pb.h"

namespace penstock::worker_hooks {
namespace {

bool DiedOfAttempt(const FailureHooks& hooks, const TaskDelivery& task) {
  const absl::StatusOr<TaskInfo> info = hooks.get_task(task.id);
  if (info.ok()) return info->state == TaskState::kDead && info->attempt <= task.attempt;
  LogFor("worker").error(
      "cannot confirm that a task is dead, so on_dead does not run; use OnDeadEvent task={} reason=\"{}\"",
      task.id.ToString(), info.status().ToString(absl::StatusToStringMode::kWithNoExtraData));
  return false;
}

}  // namespace

void PostDeath(Runner& runner, std::shared_ptr<const FailureHooks> hooks, TaskDelivery task, HandlerError error) {
  constexpr uint64_t kKey = 0;  // no attempt has this fencing token
  runner.Post(kKey, "on_dead", [hooks = std::move(hooks), task = std::move(task), error = std::move(error)] {
    const TraceScope trace(TraceOf(task.headers));
    hooks->on_dead(task, error);
  });
}

Attempt::Attempt(std::shared_ptr<Runner> runner, std::shared_ptr<const FailureHooks> hooks, const TaskDelivery& task)
    : runner_(std::move(runner)),
      hooks_(std::move(hooks)),
      task_(std::make_shared<TaskDelivery>(task)),
      last_(task.attempt >= task.max_attempts) {}

Attempt::~Attempt() {
  if (!fatal_error_ || times_sent_ == 0 || !hooks_->on_dead) return;
  runner_->Post(task_->fencing_token, "on_dead",
                [hooks = hooks_, task = task_, error = *fatal_error_, confirmed = acknowledged_ && !uncertain_] {
                  const TraceScope trace(TraceOf(task->headers));
                  if (confirmed || DiedOfAttempt(*hooks, *task)) hooks->on_dead(*task, error);
                });
}

void Attempt::OnOutcome(const Outcome& outcome) {
  if (outcome.kind() == Outcome::Kind::kRetry || outcome.kind() == Outcome::Kind::kReject) {
    Fail(outcome.error(), outcome.kind() == Outcome::Kind::kReject);
    if (outcome.stopped()) fatal_error_.reset();  // if the task dies of it, the broker sends it to a hook
  }
}

void Attempt::OnSent(const v1::TaskOutcome& outcome) {
  ++times_sent_;
  if (!outcome.has_failed()) return;
  Fail({outcome.failed().error().type(), outcome.failed().error().message()}, outcome.failed().reject());
}

void Attempt::OnRefused(const v1::Refusal& refusal) {
  if (refusal.reason() == v1::Refusal::REASON_INVALID) {
    Fail({"invalid outcome", refusal.message()}, refusal.permanent());
  } else if (refusal.reason() == v1::Refusal::REASON_STALE_LEASE) {
    uncertain_ = true;  // an earlier transmission may have ended the lease
    if (times_sent_ == 1) fatal_error_.reset();
  }
}

void Attempt::Fail(const HandlerError& error, bool permanent) {
  if (std::exchange(failed_, true)) return;
  if (permanent || last_) fatal_error_ = error;
  if (!hooks_->on_failed) return;
  runner_->Post(task_->fencing_token, "on_failed", [hooks = hooks_, task = task_, error] {
    const TraceScope trace(TraceOf(task->headers));
    hooks->on_failed(*task, error);
  });
}

}  // namespace penstock::worker_hooks
