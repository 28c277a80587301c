#include "client/task_streams.h"

#include <algorithm>
#include <exception>
#include <optional>
#include <thread>
#include <utility>

#include "absl/functional/function_ref.h"
#include "client/backoff.h"
#include "client/call_status.h"
#include "client/callback_scope.h"
#include "client/fork_guard.h"
#include "client/task_spec.h"
#include "common/clock.h"
#include "common/grpc/grpc_time.h"
#include "common/mutex.h"
#include "common/status.h"
#include "common/text.h"
#include "penstock/v1/output_service.grpc.pb.h"
#include "penstock/v1/task_service.grpc.pb.h"

namespace penstock {
namespace {

// Reads what a broker streams, and opens the stream anew when the broker was away.
class RepeatedStream {
 public:
  RepeatedStream(const ClientOptions& options, std::shared_ptr<Route> route)
      : options_(options), route_(std::move(route)) {}
  virtual ~RepeatedStream() = default;

  // Returns when nothing more is to come.
  void Run(absl::Duration deadline = absl::InfiniteDuration());
  // Nobody is to be told of anything any more.
  void Stop() {
    MutexLock lock(mu_);
    stopped_ = true;
    if (context_ != nullptr) context_->TryCancel();
    stopped_now_.SignalAll();
  }

 protected:
  // Makes one call and reads it to its end, which it returns.
  virtual absl::Status Read(Way& way, grpc::ClientContext* context) = 0;
  // Is told of an error that no repetition mends.
  virtual void Fail(const absl::Status& status) = 0;
  bool Stopped() {
    MutexLock lock(mu_);
    return stopped_;
  }

  bool again_ = false;  // an earlier call was answered
  // Set by Read:
  bool heard_ = false;  // this call was answered
  bool over_ = false;   // nothing more is to come

 private:
  // Makes a call that Stop cancels.
  absl::Status Call(Way& way, absl::Duration deadline, absl::FunctionRef<absl::Status(grpc::ClientContext*)> call);

  const ClientOptions options_;
  const std::shared_ptr<Route> route_;
  Mutex mu_;
  CondVar stopped_now_;
  bool stopped_ ABSL_GUARDED_BY(mu_) = false;
  grpc::ClientContext* context_ ABSL_GUARDED_BY(mu_) = nullptr;  // of the call under way
};

absl::Status RepeatedStream::Call(Way& way, absl::Duration deadline,
                                  absl::FunctionRef<absl::Status(grpc::ClientContext*)> call) {
  MonitoredContext context(way.monitor());
  context.set_deadline(GrpcDeadline(deadline - ElapsedNow()));
  {
    MutexLock lock(mu_);
    if (stopped_) return absl::CancelledError("the stream was stopped");
    context_ = &context;
  }
  const absl::Status status = call(&context);
  MutexLock lock(mu_);
  context_ = nullptr;
  return status;
}

void RepeatedStream::Run(absl::Duration deadline) {
  if (ForkGuard::InChild()) return Fail(ForkGuard::Error());
  for (int failures = 0;;) {
    const Route::Attempt attempt = route_->Current();
    Way& way = *attempt.way;
    heard_ = false;
    absl::Status status;
    if (!way.protocol_checked()) {
      status =
          Call(way, deadline, [&](grpc::ClientContext* context) { return CallStatus(way.CheckProtocol(context)); });
    }
    if (status.ok()) status = Call(way, deadline, [&](grpc::ClientContext* context) { return Read(way, context); });
    if (Stopped() || over_) return;
    // The token has expired, and the next call gets a new one.
    if (heard_ && absl::IsUnauthenticated(status)) status = absl::UnavailableError(status.message());
    // A stream that just ends: the broker stopped.
    if (!status.ok() && !absl::IsUnavailable(status)) return Fail(status);
    const Route::Next next = route_->OnFailure(attempt, status);
    if (!heard_ && !again_ && !next.untried) {
      // What is not known yet the next call tells. A certificate that does not fit is no broker that is away.
      const std::optional<absl::Status> why = status.ok() ? absl::UnavailableError("the broker ended the call")
                                                          : attempt->maker().Explain(status, absl::ZeroDuration());
      if (why &&
          (options_.when_unavailable == WhenUnavailable::kFailFast || ToStd(why->message()).starts_with(kTlsProblem))) {
        return Fail(Annotate(*why, "broker at " + attempt->broker()));
      }
    }
    if (heard_) {
      failures = 0;
      again_ = true;
    }
    if (ElapsedNow() >= deadline) return Fail(absl::DeadlineExceededError(status.message()));
    const absl::Duration pause = std::min(Backoff(options_, ++failures), next.pause_max);
    MutexLock lock(mu_);
    if (!stopped_) stopped_now_.WaitFor(mu_, std::min(pause, deadline - ElapsedNow()));
  }
}

struct WatchStream final : RepeatedStream {
  using RepeatedStream::RepeatedStream;

  absl::Status Read(Way& way, grpc::ClientContext* context) override {
    auto reader = way.stub<v1::TaskService::Stub>().WatchTask(context, request);
    v1::WatchTaskResponse response;
    while (reader->Read(&response)) {
      heard_ = true;
      TaskInfo task = ToTaskInfo(std::move(*response.mutable_task()));
      over_ = task.finished();
      if (!Stopped()) changed(std::move(task));
    }
    return CallStatus(reader->Finish());
  }
  void Fail(const absl::Status& status) override { changed(status); }

  v1::WatchTaskRequest request;
  WatchCallback changed;
};

struct SubscriptionStream final : RepeatedStream {
  using RepeatedStream::RepeatedStream;

  absl::Status Read(Way& way, grpc::ClientContext* context) override {
    auto reader = way.stub<v1::TaskService::Stub>().SubscribeTasks(context, request);
    v1::SubscribeTasksResponse response;
    while (reader->Read(&response)) {
      SubscriptionUpdate update;
      update.gap = again_ && !heard_;
      heard_ = true;
      update.missed = response.missed();
      for (const v1::TaskEvent& event : response.events()) update.tasks.push_back(ToFinishedTask(event));
      if (!Stopped()) told(std::move(update));
    }
    return CallStatus(reader->Finish());
  }
  void Fail(const absl::Status& status) override { told(status); }

  v1::SubscribeTasksRequest request;
  SubscribeCallback told;
};

TaskStreamEvent TakeStreamEvent(v1::OutputEntry& entry) {
  if (entry.has_json()) {
    return {.position = entry.position(), .json = std::move(*entry.mutable_json()), .step = entry.step()};
  }
  const v1::OutputRestart& restart = entry.restart();
  return {.kind = TaskStreamEvent::Kind::kRestart,
          .position = entry.position(),
          .attempt = restart.attempt(),
          .keep_through = restart.keep_through(),
          .steps = {restart.steps().begin(), restart.steps().end()}};
}

struct TaskOutputStream final : RepeatedStream {
  using RepeatedStream::RepeatedStream;

  absl::Status Read(Way& way, grpc::ClientContext* context) override {
    const auto reader = way.stub<v1::OutputService::Stub>().StreamOutput(context, request);
    for (v1::StreamOutputResponse response; reader->Read(&response);) {
      heard_ = true;
      Deliver(response);
    }
    const absl::Status status = CallStatus(reader->Finish());
    if (status.ok() && heard_ && request.stored_only() && !Stopped()) End(status);
    return (heard_ || again_) && IsRefusedForNow(status) ? absl::UnavailableError(status.message()) : status;
  }
  void Fail(const absl::Status& status) override {
    result = absl::IsDeadlineExceeded(status) ? Annotate(status, "the stream did not end within the timeout") : status;
  }

  void Deliver(v1::StreamOutputResponse& response) {
    for (v1::OutputEntry& entry : *response.mutable_entries()) {
      request.set_after_position(entry.position());
      if (entry.has_json() || entry.has_restart()) Visit(TakeStreamEvent(entry));
    }
    if (!response.has_task()) return;
    Visit({.kind = TaskStreamEvent::Kind::kEnd,
           .position = request.after_position(),
           .task = std::make_shared<TaskInfo>(ToTaskInfo(std::move(*response.mutable_task())))});
  }
  void Visit(const TaskStreamEvent& event) {
    if (Stopped()) return;
    try {
      const absl::Status status = (*visit)(event);
      if (!status.ok() || event.kind == TaskStreamEvent::Kind::kEnd) End(status);
    } catch (...) {
      thrown = std::current_exception();  // the call must finish first
      Stop();
    }
  }
  void End(const absl::Status& status) {
    result = status;
    Stop();
  }

  v1::StreamOutputRequest request;
  const TaskStreamCallback* visit = nullptr;
  absl::Status result = absl::CancelledError("a stop of the stream was requested");
  std::exception_ptr thrown;
};

// Runs a stream on a thread of its own, which outlives this if the stream's callback destroys it.
class Handle {
 public:
  explicit Handle(const std::shared_ptr<RepeatedStream>& stream)
      : stream_(stream), thread_([stream] { stream->Run(); }) {}
  // Waits for a callback under way, unless it comes from there.
  ~Handle() {
    if (const auto stream = stream_.lock()) stream->Stop();
    if (thread_.get_id() == std::this_thread::get_id()) {
      thread_.detach();
    } else {
      thread_.join();
    }
  }

 private:
  const ForkGuard fork_guard_;
  const std::weak_ptr<RepeatedStream> stream_;  // which goes, with what its callback holds, as soon as it is over
  std::thread thread_;
};

std::shared_ptr<void> StartStream(const std::shared_ptr<RepeatedStream>& stream) {
  // In a forked child, a new stream only reports the error, and its thread must be joined.
  if (ForkGuard::InChild()) return std::make_shared<Handle>(stream);
  return {new Handle(stream), DeleteUnlessForked()};
}

}  // namespace

std::shared_ptr<void> WatchTask(const ClientOptions& options, std::shared_ptr<Route> route, const TaskRef& task,
                                WatchCallback changed) {
  const auto stream = std::make_shared<WatchStream>(options, std::move(route));
  stream->request.set_task_id(task.ToString());
  stream->changed = std::move(changed);
  return StartStream(stream);
}

absl::Status StreamTaskOutput(const ClientOptions& options, std::shared_ptr<Route> route, const TaskRef& task,
                              const TaskStreamCallback& visit, const TaskStreamOptions& stream_options) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  TaskOutputStream stream(options, std::move(route));
  stream.request.set_task_id(task.ToString());
  stream.request.set_after_position(stream_options.after);
  stream.request.set_stored_only(stream_options.stored_only);
  stream.visit = &visit;
  const std::stop_callback on_stop(stream_options.stop, [&stream] { stream.Stop(); });
  stream.Run(ElapsedNow() + stream_options.timeout);
  if (stream.thrown) std::rethrow_exception(stream.thrown);
  return stream.result;
}

std::shared_ptr<void> SubscribeTasks(const ClientOptions& options, std::shared_ptr<Route> route,
                                     const std::string& queue, const SubscribeOptions& subscribe,
                                     SubscribeCallback told) {
  const auto stream = std::make_shared<SubscriptionStream>(options, std::move(route));
  stream->request.set_queue(queue);
  stream->request.set_type(subscribe.type);
  for (TaskState state : subscribe.states) stream->request.add_states(static_cast<v1::TaskState>(state));
  stream->told = std::move(told);
  return StartStream(stream);
}

}  // namespace penstock
