// The client that talks to a broker.

#include <algorithm>
#include <string>
#include <thread>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "client/async_failures.h"
#include "client/blocking_call.h"
#include "client/cache/calls.h"
#include "client/callback_scope.h"
#include "client/enqueue_stream.h"
#include "client/files/calls.h"
#include "client/files/uploads.h"
#include "client/fork_guard.h"
#include "client/generic_call.h"
#include "client/grpc_calls.h"
#include "client/grpc_cursors.h"
#include "client/grpc_deletion.h"
#include "client/grpc_workflows.h"
#include "client/lookup/keys.h"
#include "client/many/enqueue_all.h"
#include "client/many/wait_all.h"
#include "client/middleware/apply.h"
#include "client/pending_enqueues.h"
#include "client/proto_time.h"
#include "client/spool/spool.h"
#include "client/task_spec.h"
#include "client/task_streams.h"
#include "client/trace_context.h"
#include "client/wait_calls.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "penstock/v1/output_service.grpc.pb.h"

namespace penstock {
namespace {

// The status of a call for one task, which is a frame's first: for its caller its field is "payload", not
// "tasks[0].payload".
absl::Status OfOneTask(const absl::Status& status, std::string_view prefix = "tasks[0].") {
  const std::string field = FieldOf(status);
  if (!field.starts_with(prefix)) return status;
  std::string problem(status.message());
  if (problem.compare(0, field.size() + 2, field + ": ") == 0) problem.erase(0, field.size() + 2);
  absl::Status renamed = InvalidField(field.substr(prefix.size()), problem);
  status.ForEachPayload([&](absl::string_view url, const absl::Cord& payload) {
    if (!renamed.GetPayload(url)) renamed.SetPayload(url, payload);
  });
  return renamed;
}

// Runs a callback of the user's on the caller's thread, under the same rules as on ours.
template <class Callback, class Result>
void CallBack(const Callback& done, Result result) {
  CallbackScope scope;
  done(std::move(result));
}

absl::Status SpoolDisabled() { return absl::FailedPreconditionError("this client has no spool; set spool_dir"); }

void LogSpoolError(const absl::Status& error) { LogFor("spool").error("{}", ToStd(error.message())); }

void CloseCalls(absl::Duration timeout, internal::AsyncFailures& failures, PendingEnqueues& pending,
                EnqueueStream& stream, WaitCalls& waits) {
  pending.StartClosing();
  // A callback of another client must not wait for responses that its own thread delivers.
  if (!CallbackScope::Inside()) pending.Await(timeout);
  // A callback of one may call the other.
  stream.Stop();
  waits.Stop();
  const size_t logged = pending.LogLosses();
  // A program that disables the final flush checks its own enqueues.
  if (timeout > absl::ZeroDuration()) failures.LogUnreported(logged);
}

class GrpcClient : public Client {
 public:
  GrpcClient(const ClientOptions& options, std::shared_ptr<Route> route, std::unique_ptr<spool::Spool> opened_spool)
      : options_(options), route_(std::move(route)), spool_(opened_spool.release()) {}
  ~GrpcClient() override {
    if (ForkGuard::InChild()) return;
    if (!CallbackScope::InsideOf(stream_.get()) && !CallbackScope::InsideOf(waits_.get())) {
      CloseCalls(options_.close_timeout, *failures_, *pending_, *stream_, *waits_);
      return;
    }
    // Closing waits for the callback that is destroying the client.
    std::thread([timeout = options_.close_timeout, spool = std::move(spool_), failures = std::move(failures_),
                 pending = std::move(pending_), stream = std::move(stream_), waits = std::move(waits_)] {
      CloseCalls(timeout, *failures, *pending, *stream, *waits);
    }).detach();
  }

  void EnqueueAsync(NewTask task, EnqueueCallback done) override {
    const bool blocking = BlockingCall::Consume(this);
    const bool asynchronous = failures_->Watch(1, done);
    if (absl::Status status = ApplyMiddleware(task); !status.ok()) return CallBack(done, std::move(status));
    if (file_transfer::NeedsUpload(task)) {
      if (asynchronous) return CallBack(done, file_transfer::AsyncUploadError());
      return CallBack(done, UploadAndEnqueue(std::move(task)));
    }
    Send(std::move(task), blocking, std::move(done));
  }

  // Enqueues a task that has passed the middleware.
  void Send(NewTask task, bool blocking, EnqueueCallback done) {
    const absl::Duration deadline = DeadlineOf(task.options.timeout);
    std::vector<v1::TaskSpec> tasks(1);
    if (absl::Status status = Prepare(std::move(task), CurrentTrace(), deadline, &tasks[0]); !status.ok()) {
      return CallBack(done, std::move(status));
    }
    AddToStream(std::move(tasks), deadline, blocking,
                [done = std::move(done)](absl::StatusOr<std::vector<EnqueueResult>> results) {
                  if (!results.ok()) return done(OfOneTask(results.status()));
                  if (results->size() != 1) return done(absl::InternalError("the broker returned no result"));
                  done(results->front());
                });
  }

  void EnqueueManyAsync(std::vector<NewTask> tasks, EnqueueManyCallback done) override {
    const bool blocking = BlockingCall::Consume(this);
    const bool asynchronous = failures_->Watch(tasks.size(), done);
    if (tasks.empty()) return CallBack(done, std::vector<EnqueueResult>());
    if (tasks.size() > 10'000) {
      return CallBack(done, InvalidField("tasks", "must be at most 10,000; use EnqueueAll, which splits the tasks"));
    }
    if (absl::Status status = enqueue_chain::ApplyToAll(options_.enqueue_middleware, tasks); !status.ok()) {
      return CallBack(done, std::move(status));
    }
    if (std::any_of(tasks.begin(), tasks.end(), file_transfer::NeedsUpload)) {
      if (asynchronous) return CallBack(done, file_transfer::AsyncUploadError());
      return CallBack(done, UploadAndEnqueueMany(std::move(tasks)));
    }
    SendMany(std::move(tasks), blocking, std::move(done));
  }

  // Enqueues tasks that have passed the middleware.
  void SendMany(std::vector<NewTask> tasks, bool blocking, EnqueueManyCallback done) {
    const absl::Duration deadline = DeadlineOf(tasks[0].options.timeout);
    std::vector<v1::TaskSpec> specs(tasks.size());
    const TraceContext trace = CurrentTrace();
    for (size_t i = 0; i < tasks.size(); ++i) {
      if (absl::Status status = Prepare(std::move(tasks[i]), trace, deadline, &specs[i]); !status.ok()) {
        return CallBack(done, Annotate(status, fmt::format("tasks[{}]", i)));
      }
    }
    AddToStream(std::move(specs), deadline, blocking, std::move(done));
  }

  absl::Status Flush(absl::Duration timeout) override {
    if (ForkGuard::InChild()) return ForkGuard::Error();
    RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
    const size_t left = pending_->Await(timeout);
    if (left == 0) return failures_->Take();
    return absl::DeadlineExceededError(fmt::format("the flush timed out; tasks still in flight: {}", left));
  }

  void WaitAsync(TaskId id, absl::Duration timeout, WaitCallback done) override {
    if (BlockingCall::Consume(this)) return done(waits_->Await(id, ElapsedNow() + timeout));
    waits_->Add(id, ElapsedNow() + timeout, std::move(done));
  }

  absl::StatusOr<TaskInfo> GetTask(TaskId id, bool include_payload) override {
    return GetTaskByUid(id.ToString(), include_payload);
  }

  absl::StatusOr<TaskInfo> GetTaskByUid(const std::string& uid, bool include_payload) override {
    v1::GetTaskRequest request;
    request.set_task_id(uid);
    request.set_include_payload(include_payload);
    ASSIGN_OR_RETURN(auto response, calls_.Ask(&Stub::GetTask, request));
    return ToTaskInfo(std::move(*response.mutable_task()));
  }

  absl::StatusOr<TaskLog> ListTaskLogLines(TaskId id, uint64_t after_position) override {
    v1::ListTaskLogLinesRequest request;
    request.set_task_id(id.ToString());
    request.set_after_position(after_position);
    ASSIGN_OR_RETURN(auto response, calls_.Ask(&Stub::ListTaskLogLines, request));
    return ToTaskLog(std::move(response));
  }

  std::shared_ptr<void> Watch(TaskId id, WatchCallback changed) override {
    return WatchTask(options_, RouteForStream(), id, std::move(changed));
  }

  std::shared_ptr<void> WatchByUid(const std::string& uid, WatchCallback changed) override {
    return WatchTask(options_, RouteForStream(), uid, std::move(changed));
  }

  absl::StatusOr<TaskInfo> WaitTaskByUid(const std::string& uid, const std::string& type,
                                         absl::Duration timeout) override {
    RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
    return waits_->Await(uid, ElapsedNow() + timeout, /*until_failure=*/false, type);
  }

  void WaitAsyncByUid(const std::string& uid, absl::Duration timeout, WaitCallback done) override {
    waits_->Add(uid, ElapsedNow() + timeout, std::move(done));
  }

  absl::StatusOr<bool> CancelTaskByUid(const std::string& uid, const std::string& reason, bool force) override {
    v1::CancelTaskRequest request;
    request.set_task_id(uid);
    request.set_reason(reason);
    request.set_force(force);
    request.set_request_id(RandomHexId());  // a second cancellation would end a pull lease
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::CancelTask, request));
    return response.state() == v1::TASK_STATE_CANCELLED;
  }

  absl::StatusOr<std::vector<absl::StatusOr<TaskInfo>>> WaitTasks(const std::vector<TaskRef>& tasks,
                                                                  absl::Duration timeout) override {
    GrpcCalls long_calls(options_, RouteForStream());
    return many_tasks::WaitTasks(long_calls, tasks, timeout);
  }

  EnqueueAllResult EnqueueGenerated(const TaskGenerator& next) override {
    return many_tasks::EnqueueAll(*this, options_.enqueue_middleware, next, [this](std::vector<NewTask> tasks) {
      const bool single = tasks.size() == 1;
      absl::StatusOr<std::vector<EnqueueResult>> results = SendManyAndWait(std::move(tasks));
      if (!results.ok() && single) results = OfOneTask(results.status());
      return results;
    });
  }

  absl::Status Download(const TaskRef& task, const std::string& name, const FileSink& sink,
                        FileOptions options) override {
    return files_.DownloadFile(task, name, sink, options);
  }

  absl::StatusOr<std::string> FileLink(const TaskRef& task, const std::string& name, absl::Duration lifetime,
                                       FileOptions options) override {
    return files_.FileLink(task, name, lifetime, options);
  }

  absl::StatusOr<File> UploadFile(const std::string& queue, const std::string& name, const FileSource& source,
                                  absl::Duration keep_for) override {
    return files_.UploadFile(queue, name, source, keep_for);
  }

  absl::Status AbortUpload(const std::string& queue, const File& file) override {
    return files_.AbortUpload(queue, file);
  }

  std::shared_ptr<void> Subscribe(const std::string& queue, const SubscribeOptions& options,
                                  SubscribeCallback told) override {
    return SubscribeTasks(options_, RouteForStream(), queue, options, std::move(told));
  }

  absl::StatusOr<TaskExplanation> ExplainTask(TaskId id) override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::ExplainTask, id.ToString()));
    return ToExplanation(response);
  }

  absl::StatusOr<bool> CancelTask(TaskId id, const std::string& reason) override {
    return CancelTaskByUid(id.ToString(), reason, /*force=*/false);
  }

  absl::StatusOr<bool> ForceCancelTask(TaskId id, const std::string& reason) override {
    return CancelTaskByUid(id.ToString(), reason, /*force=*/true);
  }

  absl::StatusOr<bool> CancelTaskByKey(const std::string& queue, const std::string& unique_key,
                                       const std::string& reason) override {
    v1::CancelTaskRequest request;
    request.set_queue(queue);
    request.set_unique_key(unique_key);  // unlike an ID, it also selects the successor
    request.set_reason(reason);
    request.set_request_id(RandomHexId());
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::CancelTask, request));
    return response.state() == v1::TASK_STATE_CANCELLED;
  }

  absl::Status RetryTask(TaskId id) override { return calls_.Ask(&Stub::RetryTask, id.ToString()).status(); }

  absl::StatusOr<std::string> ResultLink(TaskId id, absl::Duration lifetime) override {
    v1::CreateResultLinkRequest request;
    request.set_task_id(id.ToString());
    SetProto(lifetime, request.mutable_lifetime());
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::CreateResultLink, request));
    return response.url();
  }

  absl::Status Stream(TaskId id, const TaskStreamCallback& visit, const TaskStreamOptions& options) override {
    return StreamByUid(id.ToString(), visit, options);
  }

  absl::Status StreamByUid(const std::string& uid, const TaskStreamCallback& visit,
                           const TaskStreamOptions& options) override {
    return StreamTaskOutput(options_, RouteForStream(), uid, visit, options);
  }

  absl::StatusOr<std::string> StreamLink(TaskId id, absl::Duration lifetime) override {
    v1::CreateStreamLinkRequest request;
    request.set_task_id(id.ToString());
    SetProto(lifetime, request.mutable_lifetime());
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&v1::OutputService::Stub::CreateStreamLink, request));
    return response.url();
  }

  absl::StatusOr<TaskId> RerunTask(TaskId id) override { return RerunTaskByUid(id.ToString()); }

  absl::StatusOr<TaskId> RerunTaskByUid(const std::string& uid) override {
    v1::RerunTaskRequest request;
    request.set_task_id(uid);
    request.set_request_id(RandomHexId());
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::RerunTask, request));
    const std::optional<TaskId> made = TaskId::Parse(response.task_id());
    if (!made) return absl::InternalError("the broker returned no task");
    return *made;
  }

  absl::StatusOr<ChangedTask> UpdateTask(TaskId id, const TaskChange& change) override {
    v1::UpdateTaskRequest request;
    RETURN_IF_ERROR(FillUpdate(id, change, &request));
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::UpdateTask, request));
    return ChangedTask{response.revision(), FromProto(response.run_time())};
  }

  absl::Status DeleteTask(TaskId id) override { return DeleteTaskById(id, {}).status(); }

  absl::StatusOr<DeleteTaskResult> DeleteTaskById(TaskId id, const DeleteTaskOptions& options) override {
    return grpc_deletion::ById(calls_, id, options);
  }

  absl::StatusOr<DeleteTaskResult> DeleteTasksByKey(const std::string& queue, const std::string& unique_key,
                                                    const DeleteTaskOptions& options) override {
    return grpc_deletion::ByKey(calls_, queue, unique_key, options);
  }

  absl::StatusOr<TaskId> FindTaskByKey(const std::string& queue, const std::string& unique_key) override {
    return FindWithin({queue, unique_key}, options_.timeout);
  }

  absl::StatusOr<TaskId> FindTask(const UniqueKeyHolder& key, std::optional<absl::Duration> timeout) override {
    // Like WaitTask, the lookup has time for a response even with a timeout of 0.
    return FindWithin(key, timeout ? std::clamp(*timeout, absl::Seconds(2), absl::Hours(24)) : options_.timeout);
  }

  absl::StatusOr<TaskInfo> WaitTaskOfType(TaskId id, const std::string& type, absl::Duration timeout) override {
    RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
    return waits_->Await(id, ElapsedNow() + timeout, /*until_failure=*/false, type);
  }

  absl::StatusOr<TaskInfo> WaitTaskByKey(const std::string& queue, const std::string& unique_key,
                                         absl::Duration timeout) override {
    return WaitTaskOfKey({queue, unique_key}, timeout);
  }

  absl::StatusOr<TaskPage> ListTasks(const TaskFilter& filter, int page_size, const std::string& page_token) override {
    if (filter.queue.empty()) return ListPage(&Stub::SearchTasks, filter, page_size, page_token);
    return ListPage(&Stub::ListTasks, filter, page_size, page_token);
  }

  template <class Request, class Response>
  absl::StatusOr<TaskPage> ListPage(grpc::Status (v1::TaskService::Stub::*method)(grpc::ClientContext*, const Request&,
                                                                                  Response*),
                                    const TaskFilter& filter, int page_size, const std::string& page_token) {
    Request request;
    FillTaskFilter(filter, request.mutable_filter());
    request.set_page_size(page_size);
    request.set_page_token(page_token);
    ASSIGN_OR_RETURN(auto response, calls_.Ask(method, request));
    TaskPage page;
    for (v1::Task& task : *response.mutable_tasks()) page.tasks.push_back(ToTaskInfo(std::move(task)));
    page.next_page_token = response.next_page_token();
    return page;
  }

  BulkClient& Bulk() override { return *bulk_; }
  QueueClient& Queues() override { return *queues_; }
  ScheduleClient& Schedules() override { return *schedules_; }
  ThrottleClient& Throttles() override { return *throttles_; }

  absl::StatusOr<std::string> Call(const std::string& method, const std::string& request_json) override {
    return GenericCall(calls_, method, request_json);
  }

  absl::StatusOr<TaskId> SignalTask(const SignalTarget& target, const std::string& name, StepValue value,
                                    const std::string& request_id) override {
    if (const TaskId* const id = std::get_if<TaskId>(&target)) {
      return SignalTaskByUid(id->ToString(), name, std::move(value), request_id);
    }
    return grpc_workflows::Signal(calls_, std::get<UniqueKeyHolder>(target), name, std::move(value), request_id);
  }

  absl::StatusOr<TaskId> SignalTaskByUid(const std::string& uid, const std::string& name, StepValue value,
                                         const std::string& request_id) override {
    return grpc_workflows::Signal(calls_, uid, name, std::move(value), request_id);
  }

  absl::StatusOr<WorkflowInfo> GetWorkflow(TaskId id) override { return grpc_workflows::Get(calls_, id); }

  absl::StatusOr<WorkflowInfo> GetWorkflowWithValues(TaskId id, const std::string& step) override {
    return grpc_workflows::GetWithValues(calls_, id, step);
  }

  absl::Status RetryWorkflow(TaskId id, const std::string& from_step) override {
    return grpc_workflows::Retry(calls_, id, from_step);
  }

  absl::StatusOr<std::optional<EnqueueResult>> EnqueueOrSpool(NewTask task) override {
    if (spool_ == nullptr) return SpoolDisabled();
    RETURN_IF_ERROR(ApplyMiddleware(task));
    if (file_transfer::HasFiles(task)) {  // its uploads could expire in the spool
      ASSIGN_OR_RETURN(EnqueueResult enqueued, UploadAndEnqueue(std::move(task)));
      return std::make_optional(std::move(enqueued));
    }
    const absl::Duration timeout = task.options.timeout;
    v1::EnqueueManyRequest request;
    RETURN_IF_ERROR(FillTaskSpec(std::move(task), request.add_tasks()));
    RETURN_IF_ERROR(PropagateTrace(CurrentTrace(), request.mutable_tasks(0)->mutable_headers()));
    const absl::StatusOr<spool::Spool::Response> sent = spool_->Enqueue(std::move(request), timeout);
    if (!sent.ok()) return OfOneTask(sent.status());
    std::optional<EnqueueResult> result;
    if (const spool::Spool::Response& response = *sent) result = ToEnqueueResult(response->results(0));
    return result;
  }

  absl::StatusOr<SpoolStatus> FlushSpool(absl::Duration timeout) override {
    if (spool_ == nullptr) return SpoolDisabled();
    return spool_->Flush(timeout);
  }

  absl::StatusOr<SpoolStatus> GetSpoolStatus() override {
    if (spool_ == nullptr) return SpoolDisabled();
    return spool_->GetStatus();
  }

  absl::StatusOr<FetchResult> Fetch(NewTask task, absl::Duration timeout) override {
    RETURN_IF_ERROR(ApplyMiddleware(task));
    file_transfer::Uploads uploads(*this);
    RETURN_IF_ERROR(uploads.Add(task));
    absl::StatusOr<FetchResult> fetched = FetchUploaded(std::move(task), timeout);
    uploads.AbortIfRejected(fetched.status());
    return fetched;
  }

  absl::StatusOr<FetchResult> FetchUploaded(NewTask&& task, absl::Duration timeout) {
    if (task.options.timeout <= absl::ZeroDuration()) task.options.timeout = std::min(timeout, options_.timeout);
    if (!task.options.cache) return FetchUncached(std::move(task), timeout);
    RETURN_IF_ERROR(AwaitSpool(task.options.key, DeadlineOf(task.options.timeout)));
    absl::StatusOr<FetchResult> fetched = cache_.Fetch(std::move(task), timeout);
    if (!fetched.ok()) return OfOneTask(fetched.status(), "task.");
    return fetched;
  }

  absl::StatusOr<bool> InvalidateCache(const std::string& queue, const std::string& key) override {
    v1::InvalidateCacheRequest request;
    request.set_queue(queue);
    request.set_key(key);
    return cache_.Invalidate(request);
  }

  absl::StatusOr<bool> InvalidateCacheFor(const NewTask& original) override {
    NewTask task = original;
    RETURN_IF_ERROR(ApplyMiddleware(task));  // its changes select another key
    v1::InvalidateCacheRequest request;
    request.set_queue(task.queue);
    // The key depends on the checksums and content types that the broker gives the files.
    file_transfer::Uploads uploads(*this);
    RETURN_IF_ERROR(uploads.Add(task));
    const absl::Cleanup abort_uploads = [&uploads] { uploads.AbortFrom(0); };
    RETURN_IF_ERROR(FillTaskSpec(std::move(task), request.mutable_task()));
    return cache_.Invalidate(request);
  }

  absl::Status ClearCache(const std::string& queue) override {
    v1::InvalidateCacheRequest request;
    request.set_queue(queue);
    request.set_all(true);
    return cache_.Invalidate(request).status();
  }

  absl::StatusOr<SourceCursor> GetCursor(const std::string& queue, const std::string& name) override {
    return grpc_cursors::Get(calls_, queue, name);
  }

  absl::StatusOr<std::vector<SourceCursor>> ListCursors(const std::string& name) override {
    return grpc_cursors::List(calls_, name);
  }

  absl::StatusOr<AdvancedCursor> AdvanceCursor(const SourceCursor& cursor, std::vector<NewTask> tasks) override {
    RETURN_IF_ERROR(enqueue_chain::ApplyToAll(options_.enqueue_middleware, tasks));
    for (const NewTask& task : tasks) RETURN_IF_ERROR(AwaitSpool(task.options.key, DeadlineOf(task.options.timeout)));
    file_transfer::Uploads uploads(*this);
    RETURN_IF_ERROR(uploads.Add(tasks));
    absl::StatusOr<AdvancedCursor> advanced = grpc_cursors::Advance(calls_, cursor, std::move(tasks));
    uploads.AbortIfRejected(advanced.status());
    return advanced;
  }

 private:
  using Stub = v1::TaskService::Stub;

  absl::Duration DeadlineOf(absl::Duration timeout) const {
    return ElapsedNow() + (timeout > absl::ZeroDuration() ? timeout : options_.timeout);
  }

  // In a forked child, the stream only reports the error.
  std::shared_ptr<Route> RouteForStream() { return ForkGuard::InChild() ? route_ : waits_->routes().Acquire(); }

  // Fills `spec`, and keeps a task with a FIFO key behind the client's spooled tasks.
  absl::Status Prepare(NewTask&& task, const TraceContext& trace, absl::Duration deadline, v1::TaskSpec* spec) {
    RETURN_IF_ERROR(FillTaskSpec(std::move(task), spec));
    RETURN_IF_ERROR(PropagateTrace(trace, spec->mutable_headers()));
    return AwaitSpool(spec->key(), deadline);
  }

  absl::Status AwaitSpool(const std::string& key, absl::Duration deadline) {
    return spool_ == nullptr || key.empty() ? absl::OkStatus() : spool_->AwaitOwnFiles(deadline);
  }

  absl::StatusOr<TaskId> FindWithin(const UniqueKeyHolder& key, absl::Duration timeout) {
    const auto call = [&](auto method, const auto& request) {
      return calls_.Ask(method, request, GrpcCalls::IfAway::kRepeat, timeout);
    };
    ASSIGN_OR_RETURN(const std::string found, key_lookup::Find(key, call));
    const std::optional<TaskId> id = TaskId::Parse(found);
    if (!id) return absl::InternalError("the broker returned no task id");
    return *id;
  }

  absl::Status ApplyMiddleware(NewTask& task) const { return enqueue_chain::Apply(options_.enqueue_middleware, task); }

  template <class Done>
  void AddToStream(std::vector<v1::TaskSpec> tasks, absl::Duration deadline, bool blocking, Done done) {
    const PendingEnqueues::Ticket ticket = pending_->Begin(tasks.size());
    stream_->Add(
        std::move(tasks), deadline,
        [pending = pending_.get(), ticket, done = std::move(done)](absl::StatusOr<std::vector<EnqueueResult>> results) {
          const absl::Cleanup end = [&] { pending->End(ticket); };
          pending->OnResult(ticket, results.status());
          done(std::move(results));
        },
        blocking);
  }

  absl::StatusOr<std::vector<EnqueueResult>> SendManyAndWait(std::vector<NewTask> tasks) {
    RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
    const auto promise = std::make_shared<std::promise<absl::StatusOr<std::vector<EnqueueResult>>>>();
    auto future = promise->get_future();
    SendMany(std::move(tasks), /*blocking=*/true,
             [promise](absl::StatusOr<std::vector<EnqueueResult>> results) { promise->set_value(std::move(results)); });
    return future.get();
  }

  // These wait for the response, because a callback could not abort the uploads of rejected tasks.
  absl::StatusOr<std::vector<EnqueueResult>> UploadAndEnqueueMany(std::vector<NewTask> tasks) {
    file_transfer::Uploads uploads(*this);
    RETURN_IF_ERROR(uploads.Add(tasks));
    absl::StatusOr<std::vector<EnqueueResult>> results = SendManyAndWait(std::move(tasks));
    uploads.AbortIfRejected(results.status());
    return results;
  }
  absl::StatusOr<EnqueueResult> UploadAndEnqueue(NewTask task) {
    std::vector<NewTask> tasks;
    tasks.push_back(std::move(task));
    const absl::StatusOr<std::vector<EnqueueResult>> results = UploadAndEnqueueMany(std::move(tasks));
    if (!results.ok()) return OfOneTask(results.status());
    if (results->size() != 1) return absl::InternalError("the broker returned no result");
    return results->front();
  }

  // Client::Fetch would apply the middleware again.
  absl::StatusOr<FetchResult> FetchUncached(NewTask task, absl::Duration timeout) {
    RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
    const absl::Duration deadline = ElapsedNow() + timeout;
    const auto promise = std::make_shared<std::promise<absl::StatusOr<EnqueueResult>>>();
    auto future = promise->get_future();
    Send(std::move(task), /*blocking=*/true,
         [promise](absl::StatusOr<EnqueueResult> result) { promise->set_value(std::move(result)); });
    ASSIGN_OR_RETURN(const EnqueueResult enqueued, future.get());
    return cache_client::ToFetchResult(WaitTask(enqueued.id, deadline - ElapsedNow()));
  }

  const ForkGuard fork_guard_;
  const ClientOptions options_;
  const std::shared_ptr<Route> route_;
  ParentOwned<spool::Spool> spool_;  // null without spool_dir
  GrpcCalls calls_{options_, route_};
  file_transfer::Calls files_{calls_};
  const std::unique_ptr<BulkClient> bulk_ = MakeGrpcBulk(calls_);
  const std::unique_ptr<QueueClient> queues_ = MakeGrpcQueues(calls_);
  const std::unique_ptr<ScheduleClient> schedules_ = MakeGrpcSchedules(calls_);
  const std::unique_ptr<ThrottleClient> throttles_ = MakeGrpcThrottles(calls_);
  ParentOwned<WaitCalls> waits_{new WaitCalls(options_, route_)};
  cache_client::Calls cache_{calls_, *waits_};
  ParentOwned<internal::AsyncFailures> failures_{new internal::AsyncFailures};
  ParentOwned<PendingEnqueues> pending_{new PendingEnqueues};
  ParentOwned<EnqueueStream> stream_{new EnqueueStream(options_, route_, {})};
};

}  // namespace

absl::StatusOr<std::unique_ptr<Client>> Client::Connect(const ClientOptions& options) {
  RETURN_IF_ERROR(options.Validate());
  if (ForkGuard::InChild()) return ForkGuard::Error();
  ChannelOptions connection;
  connection.broker = options.broker;
  connection.reconnect_min = options.reconnect_min;
  connection.reconnect_max = options.reconnect_max;
  connection.tls = {{"ca_file or --tls-ca", options.ca_file},
                    {"cert_file or --tls-cert", options.cert_file},
                    {"key_file or --tls-key", options.key_file},
                    options.server_name,
                    options.tls};
  connection.token = options.token;
  connection.token_file = options.token_file;
  ASSIGN_OR_RETURN(const std::shared_ptr<Route> route, Route::Open(std::move(connection)));
  std::unique_ptr<spool::Spool> opened_spool;
  if (!options.spool_dir.empty()) {
    ASSIGN_OR_RETURN(opened_spool, spool::Spool::Open(options, route, LogSpoolError));
    opened_spool->StartBackgroundDelivery();
  }
  return std::make_unique<GrpcClient>(options, route, std::move(opened_spool));
}

}  // namespace penstock
