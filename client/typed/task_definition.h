#ifndef PENSTOCK_CLIENT_TYPED_TASK_DEFINITION_H_
#define PENSTOCK_CLIENT_TYPED_TASK_DEFINITION_H_

#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/client.h"
#include "client/task.h"
#include "client/typed/codec.h"
#include "client/typed/narrowing.h"
#include "client/typed/options.h"

namespace penstock {

struct BatchOptions;    // worker/handler.h
struct HandlerOptions;  // worker/handler.h

// A task's queue, type, default options and C++ types, in one value that producers and workers share.
//
//   inline const penstock::TaskDefinition<ReportRequest, Report> kReport("reports", "report.generate");
//
//   kReport.Handle(worker, [](penstock::TaskContext&, const ReportRequest& request) { return Render(request); });
//   absl::StatusOr<Report> report = kReport.Fetch(*client, request, absl::Minutes(1));
//
// Request and Response need a ValueCodec. Use NoPayload for no request, and void for no result. With the default option
// `.content_type = "application/json"`, Protobuf requests and results are written as proto3 JSON, which graphs can
// read.
//
// `overrides` is a braced list (see EnqueueOverrides) or an EnqueueOptions. Definitions are copyable and thread-safe.
template <class Request, class Response = void>
class TaskDefinition {
 public:
  // absl::StatusOr<Response>, or absl::Status if Response is void.
  using Result = internal::StatusOrVoid<Response>;
  // Request. An integer is wrapped, so that a truncating conversion does not compile.
  using Argument = std::conditional_t<std::is_integral_v<Request>, internal::ExactInteger<Request>, Request>;

  // Throws std::invalid_argument if the options have a `timeout`, `files`, or a cache key although there is a request.
  TaskDefinition(std::string queue, std::string type, EnqueueOptions options = {})
      : queue_(std::move(queue)), type_(std::move(type)), options_(std::move(options)) {
    internal::CheckDefinition(type_, options_, !std::is_same_v<Request, NoPayload>);
  }

  const std::string& queue() const { return queue_; }
  const std::string& type() const { return type_; }
  const EnqueueOptions& options() const { return options_; }

  // Returns a copy for another queue.
  [[nodiscard]] TaskDefinition OnQueue(std::string queue) const { return {std::move(queue), type_, options_}; }

  // Returns a copy without the option `cache`, which children, follow-up tasks, schedules and outbox rows cannot use.
  [[nodiscard]] TaskDefinition WithoutCache() const {
    TaskDefinition copy = *this;
    copy.options_.cache.reset();
    return copy;
  }

  // Returns a task for any call that takes a NewTask. If the request cannot be encoded, that call returns the error.
  template <class Overrides = EnqueueOverrides>
  [[nodiscard]] TypedTask<Response> With(const Argument& request = NoRequest(),
                                         const Overrides& overrides = internal::NoOverrides()) const {
    TypedTask<Response> task{EmptyTask()};
    internal::OverrideOptions(overrides, &task.options);
    internal::SetPayload(penstock::EncodeValue<Request>(request, task.options.content_type), &task);
    return task;
  }

  // Returns a task without a payload, for a graph step that gets one from `input`, `inputs` or `for_each`.
  template <class Overrides = EnqueueOverrides>
  [[nodiscard]] NewTask AsStep(const Overrides& overrides = internal::NoOverrides()) const {
    NewTask task = EmptyTask();
    task.traits.needs_input = !std::is_same_v<Request, NoPayload>;
    task.options.content_type.clear();  // the source's content type applies
    internal::OverrideOptions(overrides, &task.options);
    return task;
  }

  // Errors are those of Client::Enqueue.
  template <class Overrides = EnqueueOverrides>
  absl::StatusOr<TaskId> Enqueue(Client& client, const Argument& request = NoRequest(),
                                 const Overrides& overrides = internal::NoOverrides()) const {
    const absl::StatusOr<EnqueueResult> result = client.Enqueue(With(request, overrides));
    if (!result.ok()) return result.status();
    return result->id;
  }

  // Errors are those of Client::Wait. FailedPrecondition: the task has another type.
  Result Wait(Client& client, TaskId id, absl::Duration timeout) const {
    return ResultOf(client.WaitTaskOfType(id, type_, timeout));
  }
  // Waits for the task of an outbox row.
  Result Wait(Client& client, const std::string& uid, absl::Duration timeout) const {
    return ResultOf(client.WaitTaskOfType(uid, type_, timeout));
  }
  // Waits for the task of the definition's queue and type that has this unique key. If several groups use the key,
  // name one.
  Result WaitByKey(Client& client, const std::string& unique_key, absl::Duration timeout,
                   std::optional<std::string> group = {}) const {
    return ResultOf(client.WaitTaskOfKey({queue_, unique_key, type_, std::move(group)}, timeout));
  }

  // Enqueues the task and waits for its result, which may come from the cache if the option `cache` is set.
  template <class Overrides = EnqueueOverrides>
  Result Fetch(Client& client, const Argument& request, absl::Duration timeout,
               const Overrides& overrides = internal::NoOverrides()) const {
    return ResultOf(client.Fetch(With(request, overrides), timeout));
  }
  Result Fetch(Client& client, absl::Duration timeout) const { return Fetch(client, NoRequest(), timeout); }

  // Decodes the outcome of Client::WaitTask, WaitAsync or WaitFuture.
  Result ResultOf(absl::StatusOr<TaskInfo> task) const {
    return internal::DecodeTaskResult<Response>(internal::RequireType(std::move(task), type_));
  }
  // Decodes the outcome of Client::Fetch.
  Result ResultOf(const absl::StatusOr<FetchResult>& fetched) const {
    if (!fetched.ok()) return fetched.status();
    return internal::DecodeResult<Response>(fetched->result, fetched->content_type);
  }

  // Registers a handler with a Worker, which by default serves the queue. The handler takes (TaskContext&, const
  // Request&) and returns Response, absl::StatusOr<Response> or OutcomeOr<Response>. If Response is void, it returns
  // void, absl::Status or Outcome. A payload that is not a Request rejects its task.
  template <class WorkerType, class Handler, class Options = HandlerOptions>
  void Handle(WorkerType& worker, Handler handler, Options options = {}) const {
    worker.DeclareQueue(queue_);
    worker.RegisterRaw(type_, MakeHandler(*this, std::move(handler), options), options);
  }

  // The handler takes std::span<const BatchTask<Request>>, and returns a std::vector with one result per task.
  template <class WorkerType, class Handler, class Options = BatchOptions>
  void HandleBatch(WorkerType& worker, Handler handler, Options options = {}) const {
    worker.DeclareQueue(queue_);
    worker.RegisterRawBatch(type_, MakeBatchHandler(*this, std::move(handler), options), options);
  }

 private:
  static Request NoRequest() {
    static_assert(std::is_same_v<Request, NoPayload>, "this task needs a request; only NoPayload may be omitted");
    return {};
  }

  NewTask EmptyTask() const {
    NewTask task{queue_, type_, {}, options_};
    task.traits.has_definition = true;
    task.traits.binary_result = internal::AnyMessage<Response> && !internal::DeclaresJson(options_.content_type);
    return task;
  }

  std::string queue_;
  std::string type_;
  EnqueueOptions options_;
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_TYPED_TASK_DEFINITION_H_
