#ifndef PENSTOCK_CLIENT_CLIENT_H_
#define PENSTOCK_CLIENT_CLIENT_H_

#include <concepts>
#include <cstdint>
#include <functional>
#include <future>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/bulk.h"
#include "client/client_options.h"
#include "client/cursors.h"
#include "client/deletion.h"
#include "client/explanation.h"
#include "client/files/file.h"
#include "client/many/types.h"
#include "client/output/events.h"
#include "client/queues.h"
#include "client/schedules.h"
#include "client/spool/status.h"
#include "client/subscription.h"
#include "client/task.h"
#include "client/task_change.h"
#include "client/task_filter.h"
#include "client/task_ref.h"
#include "client/throttles.h"
#include "client/typed/codec.h"
#include "client/workflow.h"
#include "common/task_id.h"
#include "common/warnings/ignore.h"
#include "google/protobuf/message_lite.h"

namespace penstock {

using EnqueueCallback = std::function<void(absl::StatusOr<EnqueueResult>)>;
using EnqueueManyCallback = std::function<void(absl::StatusOr<std::vector<EnqueueResult>>)>;
using WaitCallback = std::function<void(absl::StatusOr<TaskInfo>)>;
using WatchCallback = std::function<void(absl::StatusOr<TaskInfo>)>;

namespace internal {

template <class Response>
std::vector<NewTask> ToNewTasks(std::vector<TypedTask<Response>> tasks) {
  return {std::make_move_iterator(tasks.begin()), std::make_move_iterator(tasks.end())};
}

template <class T>
concept SignalValue = !std::is_convertible_v<T, StepValue>;

template <class T>
absl::StatusOr<StepValue> EncodeSignal(const T& value) {
  if constexpr (SignalValue<T>) {
    return penstock::EncodeValue<std::conditional_t<NeedsEncoding<const T>, T, std::string>>(value);
  } else {
    return StepValue(value);
  }
}

}  // namespace internal

// How a service hands over work and learns what became of it.
//
//   auto client = penstock::Client::Connect("localhost:7420").value();
//   penstock::TaskId id = client->Enqueue("reports", "report.generate", request).value();
//   ReportResult result = client->Wait<ReportResult>(id, absl::Minutes(5)).value();
//
// Any thread may call anything at any time. Concurrent enqueues travel together on one stream; an enqueue whose answer
// got lost is repeated under the same request id, so it is stored once. An interface, so that tests can use a
// FakeClient (client/fake_client.h).
//
// Errors: InvalidArgument (a field is wrong, or the whole call larger than the broker's limits.message),
// FailedPrecondition (the queue is draining), ResourceExhausted (a limit of the broker; nothing was stored, unless the
// message says that the outcome is unknown. With kWait the call is repeated where that can help before its deadline),
// Unavailable (no broker, with kFailFast), DeadlineExceeded (the outcome is unknown), Cancelled (the client was
// destroyed). FieldOf, LimitOf and RetryAfterOf (common/status_details.h) tell which field, which limit, and when to
// repeat.
//
// Callbacks of EnqueueAsync, EnqueueManyAsync and WaitAsync are called once, from a thread of gRPC's or the client's,
// or from that of the call before it returns, or of the client's destructor. They must not block: there are few such
// threads, and they bring the answers of every client in the process. So inside a callback
//   - EnqueueAsync, EnqueueManyAsync, WaitAsync and those that return a future never wait for room: they go over
//     in_flight_bytes instead. (But do not wait for the future there.)
//   - the calls that block (Enqueue, EnqueueMany, Wait, WaitTask, GetTask, ListTasks, CancelTask, RetryTask, ...) do
//     nothing and answer FailedPrecondition.
//   - destroying the client returns at once, and a background thread flushes and closes it.
// The callbacks of Watch and Subscribe have threads of their own and may call anything.
class Client {
 public:
  // Connects in the background: no broker need be there yet. InvalidArgument: an option is wrong.
  static absl::StatusOr<std::unique_ptr<Client>> Connect(const ClientOptions& options = {});
  static absl::StatusOr<std::unique_ptr<Client>> Connect(const std::string& broker) {
    ClientOptions options;
    options.broker = broker;
    return Connect(options);
  }
  // Flushes for up to ClientOptions::close_timeout, and fails the remaining calls with Cancelled. Logs an error if
  // enqueues were cancelled or failed in that time.
  virtual ~Client() = default;

  // Enqueues a task; when it returns OK the task is safe. With a unique key that another task holds: that task's id.
  absl::StatusOr<TaskId> Enqueue(const std::string& queue, const std::string& type, std::string payload,
                                 EnqueueOptions options = {});
  absl::StatusOr<TaskId> Enqueue(const std::string& queue, const std::string& type,
                                 const google::protobuf::MessageLite& payload, EnqueueOptions options = {});
  // Sends an nlohmann::json as application/json. A JSON string is sent as bytes, without quotes.
  template <internal::JsonDocument Json>
  absl::StatusOr<TaskId> Enqueue(const std::string& queue, const std::string& type, const Json& payload,
                                 EnqueueOptions options = {}) {
    const auto result = Enqueue(internal::WithPayload({queue, type, "", std::move(options)}, payload));
    if (!result.ok()) return result.status();
    return result->id;
  }
  // The same, telling duplicates.
  absl::StatusOr<EnqueueResult> Enqueue(NewTask task);
  // Returns as soon as the task is on its way. Blocks while ClientOptions::in_flight_bytes are on their way already, at
  // most until the call's deadline; inside a callback never. InvalidArgument: a file is not uploaded yet; see
  // UploadFile.
  virtual void EnqueueAsync(NewTask task, EnqueueCallback done) = 0;
  std::future<absl::StatusOr<EnqueueResult>> EnqueueFuture(NewTask task);
  // All or none, at most 10,000 tasks; see EnqueueAll for more. An empty list is a no-op. The first task's timeout
  // counts.
  absl::StatusOr<std::vector<EnqueueResult>> EnqueueMany(std::vector<NewTask> tasks);
  // As EnqueueAsync.
  virtual void EnqueueManyAsync(std::vector<NewTask> tasks, EnqueueManyCallback done) = 0;
  std::future<absl::StatusOr<std::vector<EnqueueResult>>> EnqueueManyFuture(std::vector<NewTask> tasks);
  // Overloads for a vector of tasks from TaskDefinition::With.
  template <class Response>
  absl::StatusOr<std::vector<EnqueueResult>> EnqueueMany(std::vector<TypedTask<Response>> tasks) {
    return EnqueueMany(internal::ToNewTasks(std::move(tasks)));
  }
  template <class Response>
  void EnqueueManyAsync(std::vector<TypedTask<Response>> tasks, EnqueueManyCallback done) {
    EnqueueManyAsync(internal::ToNewTasks(std::move(tasks)), std::move(done));
  }
  template <class Response>
  std::future<absl::StatusOr<std::vector<EnqueueResult>>> EnqueueManyFuture(std::vector<TypedTask<Response>> tasks) {
    return EnqueueManyFuture(internal::ToNewTasks(std::move(tasks)));
  }
  // Waits for all earlier asynchronous enqueues and their callbacks. DeadlineExceeded: some are still in flight.
  // Otherwise returns the first error that no Flush has returned, or that this thread caused and has not seen. An
  // enqueue that timed out is Unknown.
  virtual absl::Status Flush(absl::Duration timeout);

  // Waits until the task is completed and returns its result: any type with a ValueCodec, or std::string for bytes.
  // Survives restarts of the broker. Aborted: the task is dead, with its last error. Cancelled. NotFound.
  // DeadlineExceeded: not finished yet. DataLoss: the result is not a Result.
  template <class Result>
  absl::StatusOr<Result> Wait(TaskId id, absl::Duration timeout);
  // Waits until the task is finished, however it ended, or the timeout has passed; then as GetTask.
  virtual absl::StatusOr<TaskInfo> WaitTask(TaskId id, absl::Duration timeout);
  // The same without a thread that waits: thousands of tasks may be waited for at a time. Never blocks.
  virtual void WaitAsync(TaskId id, absl::Duration timeout, WaitCallback done) = 0;
  std::future<absl::StatusOr<TaskInfo>> WaitFuture(TaskId id, absl::Duration timeout);
  // NotFound: no such task, or it is finished and forgotten.
  virtual absl::StatusOr<TaskInfo> GetTask(TaskId id, bool include_payload = false) = 0;
  // What the task's handlers logged after a position (TaskLog::last_position); 0: all that is kept. NotFound.
  virtual absl::StatusOr<TaskLog> ListTaskLogLines(TaskId id, uint64_t after_position = 0) = 0;

  // Calls `changed` with the task as it is and after every change, from one thread of the client's, until it is
  // finished (the last call), an error (the last call), or the returned handle is destroyed, which waits for a call
  // under way. When the broker was away, the task is told as it is then, also if nothing has changed.
  virtual std::shared_ptr<void> Watch(TaskId id, WatchCallback changed) = 0;

  // Calls `told` with tasks of the queue as they finish, from one thread of the client's, until an error (the last
  // call) or the returned handle is destroyed, which waits for a call under way. The first call has no tasks: it says
  // that from now on none is missed. A broker that goes away is connected to again, and the update after that says that
  // there is a gap. NotFound: there is no such queue, or it was deleted.
  virtual std::shared_ptr<void> Subscribe(const std::string& queue, const SubscribeOptions& options,
                                          SubscribeCallback told) = 0;

  // Why a task is not running, what is before it, and when it may start; docs/operations/explain.md. NotFound: no such
  // task.
  virtual absl::StatusOr<TaskExplanation> ExplainTask(TaskId id) = 0;

  // Cancels a waiting task at once (true); asks a running one, or a workflow's children, to stop (false).
  // FailedPrecondition: finished already. NotFound. With kWait the call is repeated when the broker goes away under it:
  // if the first one had been heard, FailedPrecondition (or NotFound) says that the task is finished, namely cancelled.
  virtual absl::StatusOr<bool> CancelTask(TaskId id, const std::string& reason = "") = 0;
  // Like CancelTask, which rejects a task that other callers have joined through the result cache. Their waits fail
  // too.
  virtual absl::StatusOr<bool> ForceCancelTask(TaskId id, const std::string& reason = "");
  // Runs a scheduled or retryable task now, or redrives a dead one. FailedPrecondition: none of these. NotFound. With
  // kWait it is repeated as CancelTask is: if the first one had been heard, FailedPrecondition says that the task is
  // available already, or further. Should it have run and failed meanwhile, the repetition runs it once more at once.
  virtual absl::Status RetryTask(TaskId id) = 0;

  // Enqueues the input of a finished task once more, and returns the new task. FailedPrecondition: it is not finished,
  // or its queue did not keep its input (QueueSettings::keep_input). AlreadyExists: another task has its unique key.
  // NotFound. Unimplemented: this client cannot.
  virtual absl::StatusOr<TaskId> RerunTask(TaskId id);

  // A URL at which anybody may read the task's result for `lifetime` (1 s to 30 days), finished or not yet. NotFound.
  // FailedPrecondition: the broker has no web port. Unimplemented: this client cannot.
  virtual absl::StatusOr<std::string> ResultLink(TaskId id, absl::Duration lifetime);

  // Changes a task that waits; what is not set stays. FailedPrecondition: it runs, is finished, or its new queue
  // drains. NotFound. Aborted: it is not the revision that was asked for. ResourceExhausted: its new queue is full.
  // With kWait it is repeated as CancelTask is: if the first one had been heard and a revision was named, Aborted says
  // so.
  virtual absl::StatusOr<ChangedTask> UpdateTask(TaskId id, const TaskChange& change) = 0;
  // Deletes a task with its result, logs, steps, children and events, and logs a warning if some of them remain. A
  // waiting task never starts. FailedPrecondition: it is running. NotFound.
  virtual absl::Status DeleteTask(TaskId id) = 0;

  // A page of the tasks that fit, of all states in turn; a page may be short, even empty, and not the last. Tasks that
  // change their state between two pages may be missed or come twice. NotFound: no such queue. InvalidArgument: also
  // when `page_token` is that of another filter. Without a queue, it lists the tasks of all queues, newest first.
  virtual absl::StatusOr<TaskPage> ListTasks(const TaskFilter& filter, int page_size = 100,
                                             const std::string& page_token = "") = 0;

  // Cancels, retries or deletes all tasks that a filter names, see client/bulk.h. Lives as long as the client.
  virtual BulkClient& Bulk() = 0;

  // Settings and limits of queues, what waits in them, and the FIFO keys that tasks hold, see client/queues.h. Lives as
  // long as the client.
  virtual QueueClient& Queues() = 0;

  // Tasks made by the clock, see client/schedules.h. Lives as long as the client.
  virtual ScheduleClient& Schedules() = 0;

  // How many tasks run at once, and start in a time, see client/throttles.h. Lives as long as the client.
  virtual ThrottleClient& Throttles() = 0;

  // Calls any unary RPC of proto/penstock/v1, with request and response in proto3 JSON; see docs/reference/api.md.
  //
  //   std::string page = client->Call("AdminService.ListQueues", R"({"pageSize": 10})").value();
  //
  // InvalidArgument, before anything is sent: an unknown or streaming method, or an invalid request. A call that is not
  // idempotent is never retried when its outcome is unknown. Unimplemented: this client has no broker, as FakeClient.
  virtual absl::StatusOr<std::string> Call(const std::string& method, const std::string& request_json);

  // Workflows; see client/workflow.h. Unimplemented: this client has none, as FakeClient.
  //
  // Sends a signal, and returns the task that received it. The broker buffers it until a step waits for it. Retries are
  // idempotent, also across calls with the same `request_id`. NotFound. FailedPrecondition: the task is finished, or
  // its graph has no such signal. ResourceExhausted: it has 100 unread signals.
  virtual absl::StatusOr<TaskId> SignalTask(const SignalTarget& target, const std::string& name, StepValue value = {},
                                            const std::string& request_id = "");
  // Encodes the value with its ValueCodec.
  template <internal::SignalValue T>
  absl::StatusOr<TaskId> SignalTask(const SignalTarget& target, const std::string& name, const T& value,
                                    const std::string& request_id = "") {
    absl::StatusOr<StepValue> encoded = internal::EncodeSignal(value);
    if (!encoded.ok()) return encoded.status();
    return SignalTask(target, name, *std::move(encoded), request_id);
  }
  // Returns the steps of a graph or a durable handler. NotFound.
  virtual absl::StatusOr<WorkflowInfo> GetWorkflow(TaskId id);
  // Retries a dead workflow, and keeps its completed steps except for `from_step` and all after it. NotFound.
  // FailedPrecondition: it is not dead. The call is not retried when its outcome is unknown.
  virtual absl::Status RetryWorkflow(TaskId id, const std::string& from_step = "");

  // The producer spool; see docs/guides/spool.md. FailedPrecondition: spool_dir is not set, or a file operation failed.
  // FakeClient enqueues directly and has an empty spool.
  //
  // Enqueues the task, or stores it on the local disk for later delivery and returns nullopt. ResourceExhausted also
  // means that the spool or its disk is full.
  virtual absl::StatusOr<std::optional<EnqueueResult>> EnqueueOrSpool(NewTask task);
  // Delivers files until none is pending. DeadlineExceeded: some remain. This call and the client's destructor wait up
  // to 10 s for a delivery in flight.
  virtual absl::StatusOr<SpoolStatus> FlushSpool(absl::Duration timeout);
  virtual absl::StatusOr<SpoolStatus> GetSpoolStatus();

  // The result cache; see docs/guides/cache.md. FakeClient has none, and enqueues every task.
  //
  // Enqueues the task and waits for its result, which may come from the cache. Within stale_if_error, returns the
  // previous result after a failed attempt or at the timeout. Errors are those of Enqueue and Wait.
  virtual absl::StatusOr<FetchResult> Fetch(NewTask task, absl::Duration timeout);
  // These return whether the key had a result or an unfinished task. Unimplemented: this client has no cache.
  virtual absl::StatusOr<bool> InvalidateCache(const std::string& queue, const std::string& key);
  // Invalidates the key that this task would use.
  virtual absl::StatusOr<bool> InvalidateCacheFor(const NewTask& task);
  // Invalidates all keys of the queue.
  virtual absl::Status ClearCache(const std::string& queue);

  // Source cursors; see client/cursors.h. Unimplemented: this client has none, as FakeClient.
  //
  // Returns version 0 and an empty value if the cursor does not exist.
  virtual absl::StatusOr<SourceCursor> GetCursor(const std::string& queue, const std::string& name);
  // The cursors of all queues with this name (empty: any name), without their values.
  virtual absl::StatusOr<std::vector<SourceCursor>> ListCursors(const std::string& name);
  // Atomically enqueues 0 to 10,000 tasks and stores the cursor's value and description, if the stored cursor still has
  // `cursor.version`; otherwise returns Aborted. Other errors are those of EnqueueMany, and FieldOf names an invalid
  // task as in "tasks[3].type". A call that failed may have taken effect, even with Aborted, so read the cursor again.
  virtual absl::StatusOr<AdvancedCursor> AdvanceCursor(const SourceCursor& cursor, std::vector<NewTask> tasks);

  // Lookup by unique key. Unimplemented: this client does not support it.
  //
  // Returns the newest retained task with the key. Use the id with any other call.
  // NotFound. FailedPrecondition: tasks of several types or groups have the key.
  virtual absl::StatusOr<TaskId> FindTaskByKey(const std::string& queue, const std::string& unique_key);
  // The same within a type or a group. With a timeout, the call outlasts an outage for that long.
  virtual absl::StatusOr<TaskId> FindTask(const UniqueKeyHolder& key, std::optional<absl::Duration> timeout = {});
  // These call FindTaskByKey once, so a retry or reconnect never switches to a newer task with the same key.
  absl::StatusOr<TaskInfo> GetTaskByKey(const std::string& queue, const std::string& unique_key,
                                        bool include_payload = false);
  absl::StatusOr<TaskExplanation> ExplainTaskByKey(const std::string& queue, const std::string& unique_key);
  // Logs a warning if another unfinished task with the key remains.
  virtual absl::StatusOr<bool> CancelTaskByKey(const std::string& queue, const std::string& unique_key,
                                               const std::string& reason = "");
  // As WaitTask and Wait. The timeout includes the lookup.
  virtual absl::StatusOr<TaskInfo> WaitTaskByKey(const std::string& queue, const std::string& unique_key,
                                                 absl::Duration timeout);
  template <class Result>
  absl::StatusOr<Result> WaitByKey(const std::string& queue, const std::string& unique_key, absl::Duration timeout);
  // Applies DeleteTask to all retained tasks with the key. A retry spares tasks that were enqueued after the first
  // attempt. FailedPrecondition: one of them is running. NotFound.
  virtual absl::StatusOr<DeleteTaskResult> DeleteTasksByKey(const std::string& queue, const std::string& unique_key,
                                                            const DeleteTaskOptions& options = {});

  // DeleteTask with counts and a dry run.
  virtual absl::StatusOr<DeleteTaskResult> DeleteTaskById(TaskId id, const DeleteTaskOptions& options = {});

  // GetWorkflow with the results of steps and the values of signals. With `step`, returns only the step and the unread
  // signals of that name, and does not shorten their values.
  virtual absl::StatusOr<WorkflowInfo> GetWorkflowWithValues(TaskId id, const std::string& step = "");

  // Output streams. Unimplemented: this client has none, as FakeClient.
  //
  // Calls `visit` on this thread with each stored or new entry, once and in order, and finally with the finished task.
  // Reconnects by itself. An error from `visit` ends the call and is returned. NotFound. OutOfRange: `after` is beyond
  // the end. DeadlineExceeded. Cancelled: a stop was requested.
  virtual absl::Status Stream(TaskId id, const TaskStreamCallback& visit, const TaskStreamOptions& options = {});
  // A signed URL that serves the stream as server-sent events. The lifetime and errors are those of ResultLink.
  virtual absl::StatusOr<std::string> StreamLink(TaskId id, absl::Duration lifetime);

  // As WaitTask. FailedPrecondition: the task has another type.
  virtual absl::StatusOr<TaskInfo> WaitTaskOfType(TaskId id, const std::string& type, absl::Duration timeout);
  // As WaitTaskByKey, within a type or a group.
  absl::StatusOr<TaskInfo> WaitTaskOfKey(const UniqueKeyHolder& key, absl::Duration timeout);

  // Task files; see docs/guides/files.md. The client's timeout applies to each request, not to a whole file.
  // Unimplemented: this client does not support files.
  //
  // Passes a task's file to `sink`, without waiting for the task. NotFound: no such task or file. FailedPrecondition:
  // the task is unfinished, so it has no outputs. DataLoss: what `sink` has received does not match the checksum.
  virtual absl::Status Download(const TaskRef& task, const std::string& name, const FileSink& sink,
                                FileOptions options = {});
  // Download to a path, which is replaced only by a complete and verified file.
  absl::Status DownloadTo(const TaskRef& task, const std::string& name, const std::string& path,
                          FileOptions options = {});
  // A signed URL that downloads the file. The lifetime and errors are those of ResultLink.
  virtual absl::StatusOr<std::string> FileLink(const TaskRef& task, const std::string& name,
                                               absl::Duration lifetime = absl::Hours(24), FileOptions options = {});
  // The same calls for a File of the task, such as one in its result. A link selects it only by its name.
  absl::Status Download(const TaskRef& task, const File& file, const FileSink& sink) {
    return Download(task, file.name, sink, {.file_id = file.file_id});
  }
  absl::Status DownloadTo(const TaskRef& task, const File& file, const std::string& path) {
    return DownloadTo(task, file.name, path, {.file_id = file.file_id});
  }
  absl::StatusOr<std::string> FileLink(const TaskRef& task, const File& file, absl::Duration lifetime = absl::Hours(24),
                                       FileOptions options = {}) {
    return FileLink(task, file.name, lifetime, std::move(options));
  }
  // Uploads a file for tasks of this queue, which EnqueueOptions::files does by itself. The broker deletes the file
  // unless a task gets it within `keep_for` (1 s to 7 days).
  virtual absl::StatusOr<File> UploadFile(const std::string& queue, const std::string& name, const FileSource& source,
                                          absl::Duration keep_for = absl::Hours(1));
  // Deletes an upload, unless a task has it. Makes one brief attempt.
  virtual absl::Status AbortUpload(const std::string& queue, const File& file);

  // Enqueues any number of tasks in order, in several atomic requests, and reads them only as needed. It stops at the
  // first task that cannot be stored.
  EnqueueAllResult EnqueueAll(const TaskGenerator& next) { return EnqueueGenerated(next); }
  // EnqueueAll for a range of tasks.
  template <class Range, class = decltype(std::begin(std::declval<Range&>()))>
  EnqueueAllResult EnqueueAll(Range&& tasks);
  // Waits until all tasks are finished, and returns for each, in order, what WaitTask would. Survives restarts of the
  // broker. DeadlineExceeded: some are not finished yet.
  virtual absl::StatusOr<std::vector<absl::StatusOr<TaskInfo>>> WaitTasks(const std::vector<TaskRef>& tasks,
                                                                          absl::Duration timeout);
  // WaitTasks that returns for each task what Wait would. `tasks` is a range of IDs, uids or EnqueueResults.
  template <class Result, class Range = std::vector<TaskRef>>
  absl::StatusOr<std::vector<internal::StatusOrVoid<Result>>> WaitAll(const Range& tasks, absl::Duration timeout);

  // The same calls for the uid of an outbox row (client/outbox/enqueue.h). Until the relay has enqueued the row, waits
  // and watches show a scheduled task with an empty `id`, a stream waits, a cancellation is stored for the row, and the
  // other calls wait for up to 5 s before they return NotFound. FailedPrecondition: the relay has rejected the row.
  template <class Result>
  absl::StatusOr<Result> Wait(const std::string& uid, absl::Duration timeout);
  absl::StatusOr<TaskInfo> WaitTask(const std::string& uid, absl::Duration timeout);
  absl::StatusOr<TaskInfo> WaitTaskOfType(const std::string& uid, const std::string& type, absl::Duration timeout);
  void WaitAsync(const std::string& uid, absl::Duration timeout, WaitCallback done);
  std::future<absl::StatusOr<TaskInfo>> WaitFuture(const std::string& uid, absl::Duration timeout);
  std::shared_ptr<void> Watch(const std::string& uid, WatchCallback changed);
  absl::StatusOr<bool> CancelTask(const std::string& uid, const std::string& reason = "");
  absl::StatusOr<bool> ForceCancelTask(const std::string& uid, const std::string& reason = "");
  absl::Status Stream(const std::string& uid, const TaskStreamCallback& visit, const TaskStreamOptions& options = {});
  absl::StatusOr<TaskInfo> GetTask(const std::string& uid, bool include_payload = false);
  absl::StatusOr<TaskLog> ListTaskLogLines(const std::string& uid, uint64_t after_position = 0);
  absl::StatusOr<TaskExplanation> ExplainTask(const std::string& uid);
  absl::Status RetryTask(const std::string& uid);
  absl::StatusOr<TaskId> RerunTask(const std::string& uid);
  absl::StatusOr<ChangedTask> UpdateTask(const std::string& uid, const TaskChange& change);
  absl::Status DeleteTask(const std::string& uid);
  absl::StatusOr<DeleteTaskResult> DeleteTaskById(const std::string& uid, const DeleteTaskOptions& options = {});
  absl::StatusOr<std::string> ResultLink(const std::string& uid, absl::Duration lifetime);
  absl::StatusOr<std::string> StreamLink(const std::string& uid, absl::Duration lifetime);
  absl::StatusOr<WorkflowInfo> GetWorkflow(const std::string& uid);
  absl::StatusOr<WorkflowInfo> GetWorkflowWithValues(const std::string& uid, const std::string& step = "");
  absl::Status RetryWorkflow(const std::string& uid, const std::string& from_step = "");
  // Uid is deduced, so that {"queue", "key"} is not taken for the bounds of a string.
  template <std::convertible_to<std::string> Uid, class T = StepValue>
  absl::StatusOr<TaskId> SignalTask(const Uid& uid, const std::string& name, const T& value = {},
                                    const std::string& request_id = "") {
    absl::StatusOr<StepValue> encoded = internal::EncodeSignal(value);
    if (!encoded.ok()) return encoded.status();
    return SignalTaskByUid(uid, name, *std::move(encoded), request_id);
  }

  // Converts the outcome of WaitTask or WaitAsync to that of Wait.
  static absl::StatusOr<std::string> ResultOf(absl::StatusOr<TaskInfo> task);

 protected:
  // These implement the overloads above. They have their own names, so that a subclass does not hide any of them. The
  // other overloads for a uid find its task with GetTaskByUid, because their permissions include that of GetTask.
  virtual EnqueueAllResult EnqueueGenerated(const TaskGenerator& next);
  virtual absl::StatusOr<TaskInfo> WaitTaskByUid(const std::string& uid, const std::string& type,
                                                 absl::Duration timeout);
  virtual void WaitAsyncByUid(const std::string& uid, absl::Duration timeout, WaitCallback done);
  virtual std::shared_ptr<void> WatchByUid(const std::string& uid, WatchCallback changed);
  virtual absl::StatusOr<bool> CancelTaskByUid(const std::string& uid, const std::string& reason, bool force);
  virtual absl::StatusOr<TaskInfo> GetTaskByUid(const std::string& uid, bool include_payload);
  virtual absl::Status StreamByUid(const std::string& uid, const TaskStreamCallback& visit,
                                   const TaskStreamOptions& options);
  virtual absl::StatusOr<TaskId> RerunTaskByUid(const std::string& uid);
  virtual absl::StatusOr<TaskId> SignalTaskByUid(const std::string& uid, const std::string& name, StepValue value,
                                                 const std::string& request_id);
};

namespace internal {

// FailedPrecondition if the task has another type; empty: any.
absl::StatusOr<TaskInfo> RequireType(absl::StatusOr<TaskInfo> task, const std::string& type);

template <class Result>
StatusOrVoid<Result> DecodeTaskResult(absl::StatusOr<TaskInfo> task) {
  if (!task.ok()) return task.status();
  const std::string content_type = task->result_content_type;
  absl::StatusOr<std::string> bytes = Client::ResultOf(std::move(task));
  if (!bytes.ok()) return bytes.status();
  return DecodeResult<Result>(*bytes, content_type);
}

}  // namespace internal

template <class Result>
absl::StatusOr<Result> Client::Wait(TaskId id, absl::Duration timeout) {
  if constexpr (std::is_same_v<Result, std::string>) {
    return ResultOf(WaitTask(id, timeout));
  } else {
    return internal::DecodeTaskResult<Result>(WaitTask(id, timeout));
  }
}

template <class Result>
absl::StatusOr<Result> Client::Wait(const std::string& uid, absl::Duration timeout) {
  if constexpr (std::is_same_v<Result, std::string>) {
    return ResultOf(WaitTask(uid, timeout));
  } else {
    return internal::DecodeTaskResult<Result>(WaitTask(uid, timeout));
  }
}

template <class Range, class>
EnqueueAllResult Client::EnqueueAll(Range&& tasks) {
  auto item = std::begin(tasks);
  bool first = true;
  return EnqueueGenerated([&]() -> absl::StatusOr<std::optional<NewTask>> {
    if (!std::exchange(first, false)) ++item;
    if (item == std::end(tasks)) return std::optional<NewTask>();
    return std::optional<NewTask>(std::in_place, *item);
  });
}

template <class Result, class Range>
absl::StatusOr<std::vector<internal::StatusOrVoid<Result>>> Client::WaitAll(const Range& tasks,
                                                                            absl::Duration timeout) {
  auto finished = WaitTasks(std::vector<TaskRef>(std::begin(tasks), std::end(tasks)), timeout);
  if (!finished.ok()) return finished.status();
  std::vector<internal::StatusOrVoid<Result>> results;
  results.reserve(finished->size());
  for (absl::StatusOr<TaskInfo>& task : *finished) {
    if constexpr (std::is_same_v<Result, std::string>) {
      results.push_back(ResultOf(std::move(task)));
    } else {
      results.push_back(internal::DecodeTaskResult<Result>(std::move(task)));
    }
  }
  return results;
}

template <class Result>
absl::StatusOr<Result> Client::WaitByKey(const std::string& queue, const std::string& unique_key,
                                         absl::Duration timeout) {
  if constexpr (std::is_same_v<Result, std::string>) {
    return ResultOf(WaitTaskByKey(queue, unique_key, timeout));
  } else {
    return internal::DecodeTaskResult<Result>(WaitTaskByKey(queue, unique_key, timeout));
  }
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_CLIENT_H_
