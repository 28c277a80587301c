#include "client/task_streams.h"

#include <algorithm>
#include <optional>
#include <thread>
#include <utility>

#include "client/backoff.h"
#include "client/call_status.h"
#include "client/fork_guard.h"
#include "client/task_spec.h"
#include "common/mutex.h"
#include "common/status.h"
#include "common/text.h"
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
  void Run();
  // Nobody is to be told of anything any more.
  void Stop() {
    MutexLock lock(mu_);
    stopped_ = true;
    if (context_ != nullptr) context_->TryCancel();
    stopped_now_.SignalAll();
  }

 protected:
  // Makes one call and reads it to its end, which it returns.
  virtual absl::Status Read(v1::TaskService::Stub& stub, grpc::ClientContext* context) = 0;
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
  const ClientOptions options_;
  const std::shared_ptr<Route> route_;
  Mutex mu_;
  CondVar stopped_now_;
  bool stopped_ ABSL_GUARDED_BY(mu_) = false;
  grpc::ClientContext* context_ ABSL_GUARDED_BY(mu_) = nullptr;  // of the call under way
};

void RepeatedStream::Run() {
  if (ForkGuard::InChild()) return Fail(ForkGuard::Error());
  for (int failures = 0;;) {
    const Route::Attempt attempt = route_->Current();
    MonitoredContext context(attempt->monitor());
    {
      MutexLock lock(mu_);
      if (stopped_) return;
      context_ = &context;
    }
    heard_ = false;
    const absl::Status status = Read(attempt->stub<v1::TaskService::Stub>(), &context);
    {
      MutexLock lock(mu_);
      context_ = nullptr;
      if (stopped_ || over_) return;
    }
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
    const absl::Duration pause = std::min(Backoff(options_, ++failures), next.pause_max);
    MutexLock lock(mu_);
    if (!stopped_) stopped_now_.WaitFor(mu_, pause);
  }
}

struct WatchStream final : RepeatedStream {
  using RepeatedStream::RepeatedStream;

  absl::Status Read(v1::TaskService::Stub& stub, grpc::ClientContext* context) override {
    auto reader = stub.WatchTask(context, request);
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

  absl::Status Read(v1::TaskService::Stub& stub, grpc::ClientContext* context) override {
    auto reader = stub.SubscribeTasks(context, request);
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

std::shared_ptr<void> WatchTask(const ClientOptions& options, std::shared_ptr<Route> route, TaskId id,
                                WatchCallback changed) {
  const auto stream = std::make_shared<WatchStream>(options, std::move(route));
  stream->request.set_task_id(id.ToString());
  stream->changed = std::move(changed);
  return StartStream(stream);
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
