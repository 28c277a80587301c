#ifndef PENSTOCK_WORKER_WORKER_H_
#define PENSTOCK_WORKER_WORKER_H_

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "client/schedules.h"
#include "common/warnings/ignore.h"
#include "worker/handler.h"
#include "worker/health.h"
#include "worker/options.h"
#include "worker/outcome.h"
#include "worker/task_context.h"
#include "worker/typed/handlers.h"

namespace penstock {

namespace internal {
class WorkerPeer;
}  // namespace internal

// Takes tasks from a broker and runs registered handlers. Leases, retries, reconnecting and shutting down are its
// business: a handler just does its work and returns, and looks at its context's cancelled() if it takes long.
//
//   penstock::Worker worker({.broker = "localhost:7420", .queues = {"reports"}, .concurrency = 8});
//   worker.Register<ReportRequest, ReportResult>("report.generate",
//       [](penstock::TaskContext& context, const ReportRequest& request) -> absl::StatusOr<ReportResult> { ... });
//   return worker.Run().ok() ? 0 : 1;
//
// Register everything first, then Run or Start, from one thread. The destructor leaves behind handlers that do not
// return; what they refer to has to outlive them.
class Worker {
 public:
  explicit Worker(WorkerOptions options);
  ~Worker();  // stops
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  // Bytes in, outcome out. A type twice, or a wrong name, is an error of Start.
  void RegisterRaw(std::string type, RawHandler handler, HandlerOptions options = {});

  // Any types with a ValueCodec: `handler` is called with (TaskContext&, const Request&) and returns
  // absl::StatusOr<Response> or OutcomeOr<Response>. A payload that is no Request is rejected; Outcome::FromStatus says
  // what statuses mean.
  template <class Request, class Response, class Handler>
  void Register(std::string type, Handler handler, HandlerOptions options = {}) {
    RegisterRaw(std::move(type), internal::AdaptHandler<Request, Response>(std::move(handler), options.unknown_fields),
                options);
  }

  // The same for handlers that take several tasks at once (worker/handler.h).
  void RegisterRawBatch(std::string type, RawBatchHandler handler, BatchOptions options = {});

  // Called with std::span<const BatchTask<Request>>, returns a std::vector of absl::StatusOr<Response> or of
  // OutcomeOr<Response>: one for each task, in their order. A payload that is no Request is rejected by itself; the
  // handler sees the others.
  template <class Request, class Response, class Handler>
  void RegisterBatch(std::string type, Handler handler, BatchOptions options = {}) {
    RegisterRawBatch(std::move(type),
                     internal::AdaptBatchHandler<Request, Response>(std::move(handler), options.unknown_fields),
                     options);
  }

  // Adapts a batch handler with its own payload format. `parse(payload, Request*)` returns what is wrong with a
  // payload, or nothing; `done(response)` makes an outcome of what the handler returned. `parse` may take the
  // RawBatchTask instead of its payload.
  template <class Request, class Response, class Handler, class Parse, class Done>
  static RawBatchHandler BatchOf(Handler handler, Parse parse, Done done);

  void Use(Middleware middleware);

  // Declares a schedule that the worker upserts once when it starts. The default name is QUEUE/TYPE. However many
  // workers declare it, each tick creates one task. Workers never delete schedules. Start rejects a malformed
  // declaration. If only the broker detects the mistake, the worker drains, and Run and Wait return the error.
  void Periodic(NewSchedule schedule);

  // Handles the dead events in an event queue (QueueSettings::events), and adds that queue to the worker's. The hook
  // runs at least once for every dead task, whatever the reason, and is retried if it returns an error.
  void OnDeadEvent(const std::string& queue, DeadEventHook hook);

  // Works until SIGTERM or SIGINT, then drains and returns. A second signal cancels the handlers and returns Cancelled
  // without waiting for them. Other errors are those of Start and Wait.
  absl::Status Run();
  // Like Run, but a second signal exits the process with 128 + the signal number.
  absl::Status RunAsMain();

  // For programs with a life of their own. InvalidArgument: an option or a registration is wrong.
  absl::Status Start();
  // Takes no more tasks; those running go on. Any thread.
  void Drain();
  // Drains, waits for running handlers for drain_grace, cancels the rest, hands back what is unfinished without using
  // up an attempt, says goodbye. Safe twice. Before or during Start or Run, it makes them return OK without taking a
  // task.
  void Stop();
  // Waits until an operator drained the worker and it is empty, or Stop was called: OK. Returns the error of a failed
  // Start, or the broker's if it rejects the worker before its first session; later rejections are logged and retried.
  // Aborted: more than max_stuck handlers are stuck, or all that a type's max_concurrency allows. The worker is then
  // draining; call Stop and restart the process.
  absl::Status Wait();

  // Tasks whose handlers run right now.
  int running() const;
  // Any thread.
  WorkerHealth health() const;
  // The worker's metrics in Prometheus's text format. Any thread, once all handlers are registered.
  std::string metrics() const;

 private:
  friend class internal::WorkerPeer;
  template <class Request, class Response>
  friend class TaskDefinition;

  // Serves a definition's queue if the options list none.
  void DeclareQueue(const std::string& queue);
  absl::Status StartSession();

  struct Parts;
  std::unique_ptr<Parts> parts_;
};

template <class Request, class Response, class Handler, class Parse, class Done>
RawBatchHandler Worker::BatchOf(Handler handler, Parse parse, Done done) {
  auto decode = [parse = std::move(parse)](const RawBatchTask& task) -> absl::StatusOr<Request> {
    Request request;
    std::string problem;
    if constexpr (std::is_invocable_v<const Parse&, std::string_view, Request*>) {
      problem = parse(task.payload, &request);
    } else {
      problem = parse(task, &request);
    }
    if (!problem.empty()) return absl::InvalidArgumentError(problem);
    return request;
  };
  auto finish = [done = std::move(done)](auto result) {
    return OutcomeOr<Response>(std::move(result)).ToOutcome(done);
  };
  return internal::DecodeBatch<Request>(std::move(handler), std::move(decode), std::move(finish));
}

}  // namespace penstock

#endif  // PENSTOCK_WORKER_WORKER_H_
