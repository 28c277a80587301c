#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "broker/api/calls.h"
#include "broker/api/lookup/task_type.h"
#include "broker/api/tasks/task_walk.h"
#include "broker/api/tasks/task_watch.h"
#include "common/mutex.h"

namespace penstock::broker {
namespace {

bool HasFailedAttempt(const v1::Task& task) {
  return std::any_of(task.attempts().begin(), task.attempts().end(),
                     [](const v1::Attempt& attempt) { return attempt.outcome() == v1::ATTEMPT_OUTCOME_FAILED; });
}

// One WaitTask call: ends with the task, the timeout, the caller or the broker, whichever comes first. Its watch owns
// it until then.
class TaskWaiter final : public OpenCall, public TaskWatch::Listener, public std::enable_shared_from_this<TaskWaiter> {
 public:
  TaskWaiter(ApiContext& context, TaskId task, const v1::WaitTaskRequest& request, v1::WaitTaskResponse* response,
             Call& call)
      : context_(context),
        task_(task),
        type_(request.type()),
        until_failure_(request.until_failure()),
        response_(*response),
        call_(call) {}

  void Start(Span timeout) {
    watch_ = std::make_shared<TaskWatch>(context_, shared_from_this(), type_);
    call_.WakeAfter(ToDuration(timeout), [weak = weak_from_this()] {
      if (const auto waiting = weak.lock()) waiting->OnWake();
    });
    context_.calls.Add(shared_from_this(), call_.pass());
    watch_->Start(task_, /*only_end=*/true, until_failure_);
    std::optional<absl::Status> end;
    {
      MutexLock lock(mu_);
      started_ = true;
      end = std::move(early_end_);
    }
    if (end) End(*end);
  }

  void OnTask(v1::Task task, bool finished) override {
    if (!finished && !(until_failure_ && HasFailedAttempt(task))) return watch_->Next();
    if (Claim()) Answer(std::move(task));
  }
  void OnWatchFailed(const absl::Status& status) override {
    if (Claim()) End(status);
  }
  void Stop(const absl::Status& why) override {
    if (Claim()) End(why);
  }

 private:
  // The timeout has passed, or the caller is gone.
  void OnWake() {
    if (!Claim()) return;
    if (call_.IsGone()) return End(CallerIsGone());
    ReadTaskNow(TaskSourceOf(context_), task_, kOutcomeParts,
                [self = shared_from_this()](absl::StatusOr<v1::Task> task) {
                  const absl::Status status = task.ok() ? lookup::CheckType(self->type_, *task) : task.status();
                  if (!status.ok()) return self->End(status);
                  self->Answer(*std::move(task));
                });
  }

  // True for the first who asks: the one who ends the call.
  bool Claim() {
    MutexLock lock(mu_);
    return !std::exchange(claimed_, true);
  }
  void Answer(v1::Task task) {
    response_.set_finished(IsFinal(static_cast<State>(task.state())));
    *response_.mutable_task() = std::move(task);
    End(absl::OkStatus());
  }
  void End(const absl::Status& status) {
    {
      MutexLock lock(mu_);
      if (!started_) {
        early_end_ = status;
        return;
      }
    }
    const auto self = shared_from_this();  // the watch gives it up
    watch_->Leave();
    context_.calls.Remove(this);
    call_.End(status);
  }

  ApiContext& context_;
  const TaskId task_;
  const std::string type_;
  const bool until_failure_;
  v1::WaitTaskResponse& response_;
  Call& call_;
  std::shared_ptr<TaskWatch> watch_;  // constant after Start

  Mutex mu_;
  bool claimed_ ABSL_GUARDED_BY(mu_) = false;
  bool started_ ABSL_GUARDED_BY(mu_) = false;
  // A watch cannot be left while it starts.
  std::optional<absl::Status> early_end_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

void WaitTask(Api& api, const v1::WaitTaskRequest& request, v1::WaitTaskResponse* response, Call& call) {
  const auto wait = ToWait(request, api.context.limits);
  if (!wait.ok()) return call.End(wait.status());
  std::make_shared<TaskWaiter>(api.context, wait->task, request, response, call)->Start(wait->timeout);
}

}  // namespace penstock::broker
