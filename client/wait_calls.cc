#include "client/wait_calls.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "client/backoff.h"
#include "client/call_status.h"
#include "client/callback_scope.h"
#include "client/fork_guard.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/clock.h"
#include "common/grpc/grpc_threads.h"
#include "common/grpc/grpc_time.h"
#include "common/status.h"

namespace penstock {
namespace {

// One call lasts at most this long; then it is made again.
constexpr absl::Duration kPiece = absl::Minutes(10);
// What the broker has for its answer when the time is up.
constexpr absl::Duration kAnswer = absl::Seconds(2);

absl::Status WaitAbandoned() { return absl::CancelledError("the client was destroyed while it waited for the task"); }

bool HasFailedAttempt(const v1::Task& task) {
  return std::any_of(task.attempts().begin(), task.attempts().end(),
                     [](const auto& attempt) { return attempt.outcome() == v1::ATTEMPT_OUTCOME_FAILED; });
}

}  // namespace

WaitCalls::WaitCalls(const ClientOptions& options, std::shared_ptr<Route> route)
    : options_(options), routes_(std::move(route)) {}

void WaitCalls::Stop() {
  std::vector<Waits::iterator> pausing;
  std::thread keeper;
  {
    MutexLock lock(mu_);
    stopping_ = true;
    for (auto wait = waits_.begin(); wait != waits_.end(); ++wait) {
      if (wait->context != nullptr) wait->context->TryCancel();
      if (std::exchange(wait->again_at, absl::InfiniteDuration()) != absl::InfiniteDuration()) pausing.push_back(wait);
    }
    keeper = std::move(keeper_);
    paused_.Signal();
  }
  if (keeper.joinable()) keeper.join();
  for (Waits::iterator wait : pausing) Finish(wait, WaitAbandoned());
  MutexLock lock(mu_);
  while (!waits_.empty()) ended_.Wait(mu_);
}

absl::StatusOr<TaskInfo> WaitCalls::Await(const TaskRef& task, absl::Duration deadline, bool until_failure,
                                          const std::string& type) {
  if (ForkGuard::InChild()) return ForkGuard::Error();
  absl::StatusOr<TaskInfo> result;
  const auto queue = std::make_shared<grpc::CompletionQueue>();  // Stop may call `done` on another thread
  const auto done = [&result, queue](absl::StatusOr<TaskInfo> info) {
    result = std::move(info);
    queue->Shutdown();
  };
  Start(task, deadline, done, until_failure, type, queue.get());
  void* tag = nullptr;
  bool ok = false;
  while (queue->Next(&tag, &ok)) std::exchange(*static_cast<Reaction*>(tag), nullptr)();
  return result;
}

void WaitCalls::Start(const TaskRef& task, absl::Duration deadline, Done done, bool until_failure,
                      const std::string& type, grpc::CompletionQueue* queue) {
  if (!ForkGuard::InChild()) {
    MutexLock lock(mu_);
    if (!stopping_) {
      const Waits::iterator wait = waits_.emplace(waits_.end());
      wait->deadline = deadline;
      wait->queue = queue;
      wait->done = std::move(done);
      wait->request.set_task_id(task.ToString());
      wait->request.set_until_failure(until_failure);
      wait->request.set_type(type);
      wait->route = routes_.Acquire();
      budget_.OnCall();
      Call(wait);
      return;
    }
  }
  CallbackScope scope;
  done(ForkGuard::InChild() ? ForkGuard::Error() : WaitAbandoned());
}

void WaitCalls::Call(Waits::iterator wait) {
  wait->again_at = absl::InfiniteDuration();
  wait->attempt = wait->route->Current();
  ForkGuard::KeepForever();
  wait->attempt->protocol_checked() ? Send(wait) : CheckProtocol(wait);
}

void WaitCalls::Prepare(Wait& wait) {
  const absl::Duration time = std::clamp(wait.deadline - ElapsedNow(), absl::ZeroDuration(), kPiece);
  SetProto(time, wait.request.mutable_timeout());
  wait.context = std::make_unique<MonitoredContext>(wait.attempt->monitor());
  wait.response.Clear();
  wait.context->set_deadline(GrpcDeadline(time + kAnswer));
}

void WaitCalls::CheckProtocol(Waits::iterator wait) {
  Prepare(*wait);
  wait->protocol.Clear();
  const auto& request = v1::GetProtocolRequest::default_instance();
  auto& stub = wait->attempt->stub<v1::AdminService::Stub>();
  if (wait->queue != nullptr) {
    wait->on_status = [this, wait] { OnProtocol(wait, wait->status); };
    stub.AsyncGetProtocol(wait->context.get(), request, wait->queue)
        ->Finish(&wait->protocol, &wait->status, &wait->on_status);
    return;
  }
  KeepGrpcCallbacks();
  stub.async()->GetProtocol(wait->context.get(), &request, &wait->protocol,
                            [this, wait](const grpc::Status& status) { OnProtocol(wait, status); });
}

void WaitCalls::OnProtocol(Waits::iterator wait, const grpc::Status& answer) {
  const grpc::Status status = wait->attempt->OnProtocol(answer, wait->protocol.protocol());
  if (status.ok()) {
    MutexLock lock(mu_);
    if (!stopping_) return Send(wait);
  }
  OnAnswer(wait, status.ok() ? grpc::Status::CANCELLED : status);
}

void WaitCalls::Send(Waits::iterator wait) {
  Prepare(*wait);
  auto& stub = wait->attempt->stub<v1::TaskService::Stub>();
  if (wait->queue != nullptr) {
    wait->on_status = [this, wait] { OnAnswer(wait, wait->status); };
    stub.AsyncWaitTask(wait->context.get(), wait->request, wait->queue)
        ->Finish(&wait->response, &wait->status, &wait->on_status);
    return;
  }
  KeepGrpcCallbacks();
  stub.async()->WaitTask(wait->context.get(), &wait->request, &wait->response,
                         [this, wait](const grpc::Status& status) { OnAnswer(wait, status); });
}

void WaitCalls::OnAnswer(Waits::iterator wait, const grpc::Status& answer) {
  // gRPC's asynchronous APIs report OK if a proxy ends the call with OK trailers but no response.
  const bool truncated = answer.ok() && !wait->response.has_task() && !wait->response.finished();
  const absl::Status status =
      truncated ? absl::UnavailableError("the call ended without a response") : CallStatus(answer);
  std::optional<absl::StatusOr<TaskInfo>> result;
  {
    MutexLock lock(mu_);
    if (status.ok()) wait->route->OnResponse(wait->attempt, *wait->context);
    if (absl::IsDeadlineExceeded(status)) {
      wait->attempt->OnTimeout(ElapsedNow() - FromProto(wait->request.timeout()) - kAnswer);
    }
    wait->context.reset();
    result = ResultOf(wait, status);
  }
  if (result) Finish(wait, *std::move(result));
}

std::optional<absl::StatusOr<TaskInfo>> WaitCalls::ResultOf(Waits::iterator wait, const absl::Status& status) {
  const absl::Duration now = ElapsedNow();
  if (std::exchange(wait->refused, IsRefusedForNow(status)) && !wait->refused) budget_.OnTaken();
  const bool failed = wait->request.until_failure() && HasFailedAttempt(wait->response.task());
  if (status.ok() && (wait->response.finished() || failed || now >= wait->deadline)) {
    return ToTaskInfo(std::move(*wait->response.mutable_task()));
  }
  if (stopping_) return WaitAbandoned();
  if (status.ok()) {
    wait->failures = 0;
    Call(wait);
    return std::nullopt;
  }
  // The broker restarts, the way to it is broken, or it says when to come back: ask again until the time is up.
  const bool away =
      absl::IsUnavailable(status) || (absl::IsDeadlineExceeded(status) && now < wait->deadline) || wait->refused;
  if (!away) return status;
  // What is not known yet the next call tells.
  const std::optional<absl::Status> known = wait->attempt->maker().Explain(status, absl::ZeroDuration());
  const absl::Status why = Annotate(known.value_or(status), "broker at " + wait->attempt->broker());
  const Route::Next next = wait->refused ? Route::Next() : wait->route->OnFailure(wait->attempt, status);
  if (now >= wait->deadline) return absl::DeadlineExceededError(why.message());
  if (known && !next.untried && options_.when_unavailable == WhenUnavailable::kFailFast) return why;
  wait->again_at =
      std::min(now + std::min(RetryPause(options_, ++wait->failures, status), next.pause_max), wait->deadline);
  if (!keeper_.joinable()) keeper_ = std::thread([this] { Keep(); });
  paused_.Signal();
  return std::nullopt;
}

void WaitCalls::Finish(Waits::iterator wait, absl::StatusOr<TaskInfo> result) {
  // Moved out, so that what it holds is released before the wait counts as ended.
  Done done = std::move(wait->done);
  {
    CallbackScope scope(this);
    done(std::move(result));
    done = nullptr;
  }
  MutexLock lock(mu_);
  waits_.erase(wait);
  ended_.SignalAll();
}

void WaitCalls::Keep() {
  MutexLock lock(mu_);
  while (!stopping_) {
    const absl::Duration now = ElapsedNow();
    absl::Duration next = now + absl::Hours(1);
    for (auto wait = waits_.begin(); wait != waits_.end(); ++wait) {
      // One whose time is up ends by its call, which costs the broker nothing.
      if (wait->again_at <= now && wait->refused && wait->deadline > now && !budget_.Take(now)) {
        next = std::min({next, now + budget_.UntilNext(), wait->deadline});
      } else if (wait->again_at <= now) {
        Call(wait);
      } else {
        next = std::min(next, wait->again_at);
      }
    }
    paused_.WaitFor(mu_, next - now);
  }
}

}  // namespace penstock
