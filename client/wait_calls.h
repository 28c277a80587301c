#ifndef PENSTOCK_CLIENT_WAIT_CALLS_H_
#define PENSTOCK_CLIENT_WAIT_CALLS_H_

#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <thread>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/backoff.h"
#include "client/client_options.h"
#include "client/long_call_routes.h"
#include "client/task.h"
#include "client/task_ref.h"
#include "common/grpc/route.h"
#include "common/mutex.h"
#include "grpcpp/client_context.h"
#include "penstock/v1/admin_service.grpc.pb.h"
#include "penstock/v1/task_service.grpc.pb.h"

namespace penstock {

// Waits for tasks to end, for any number of callers and without a thread for each: every wait is an asynchronous call
// to the broker, made again when it was answered too early or its broker was away.
//
// One mutex for everything. Callbacks run on gRPC's threads or the keeper's, without the mutex.
class WaitCalls {
 public:
  using Done = std::function<void(absl::StatusOr<TaskInfo>)>;

  // The first waits share the connections of `route`.
  WaitCalls(const ClientOptions& options, std::shared_ptr<Route> route);
  ~WaitCalls() { Stop(); }

  // `done` is called once: with the task when it is finished or the deadline (by ElapsedNow) has passed, or with an
  // error.
  void Add(const TaskRef& task, absl::Duration deadline, Done done) {
    Start(task, deadline, std::move(done), false, "", nullptr);
  }
  // Blocks instead. This does not start gRPC's callback threads, which add thread switches to all later calls of the
  // process. With `until_failure`, a failed attempt also ends the wait. With `type`, a task of another type fails it.
  absl::StatusOr<TaskInfo> Await(const TaskRef& task, absl::Duration deadline, bool until_failure = false,
                                 const std::string& type = "");
  // For the client's other long calls.
  LongCallRoutes& routes() { return routes_; }
  // Fails what is under way, and what comes later, with Cancelled; waits for callbacks under way. Safe twice.
  void Stop();

 private:
  // The thread in Await runs each tag of its queue as a Reaction.
  using Reaction = std::function<void()>;
  struct Wait {
    absl::Duration deadline;
    Done done;
    std::shared_ptr<Route> route;
    Route::Attempt attempt;
    int failures = 0;
    bool refused = false;                                // by a broker that was busy, the last time
    std::unique_ptr<MonitoredContext> context;           // null: no call is under way
    absl::Duration again_at = absl::InfiniteDuration();  // finite: it pauses
    v1::WaitTaskRequest request;
    v1::WaitTaskResponse response;
    v1::GetProtocolResponse protocol;
    grpc::CompletionQueue* queue = nullptr;  // null: gRPC calls back
    grpc::Status status;
    Reaction on_status;
  };
  using Waits = std::list<Wait>;

  void Start(const TaskRef& task, absl::Duration deadline, Done done, bool until_failure, const std::string& type,
             grpc::CompletionQueue* queue);
  void Call(Waits::iterator wait) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Prepares the request and the context of the next call.
  static void Prepare(Wait& wait);
  void CheckProtocol(Waits::iterator wait) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnProtocol(Waits::iterator wait, const grpc::Status& answer);
  void Send(Waits::iterator wait) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnAnswer(Waits::iterator wait, const grpc::Status& answer);
  // What the wait ends with; nullopt: it goes on.
  std::optional<absl::StatusOr<TaskInfo>> ResultOf(Waits::iterator wait, const absl::Status& status)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Finish(Waits::iterator wait, absl::StatusOr<TaskInfo> result);
  // Calls again where a pause is over.
  void Keep();

  const ClientOptions options_;
  LongCallRoutes routes_;

  Mutex mu_;
  CondVar ended_;                     // a wait was removed
  CondVar paused_;                    // work for the keeper
  Waits waits_ ABSL_GUARDED_BY(mu_);  // until their callback has returned
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  RetryBudget budget_ ABSL_GUARDED_BY(mu_);
  std::thread keeper_ ABSL_GUARDED_BY(mu_);  // from the first pause on
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_WAIT_CALLS_H_
