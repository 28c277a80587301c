// What the client's interface does by itself, for a broker and for a fake.

#include "client/client.h"

#include <algorithm>
#include <iterator>

#include "absl/time/clock.h"
#include "client/async_failures.h"
#include "client/blocking_call.h"
#include "client/cache/calls.h"
#include "client/callback_scope.h"
#include "client/files/local.h"
#include "client/many/enqueue_all.h"
#include "client/many/wait_all.h"
#include "client/spool/format.h"
#include "common/clock.h"
#include "common/leader_search.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/unavailable_result.h"

namespace penstock {

const char* ToString(TaskState state) {
  constexpr const char* kNames[] = {"unknown",   "scheduled", "blocked",   "available", "running",
                                    "retryable", "completed", "cancelled", "dead"};
  static_assert(std::size(kNames) == static_cast<size_t>(TaskState::kDead) + 1);
  const auto index = static_cast<size_t>(state);
  return kNames[index < std::size(kNames) ? index : 0];  // a later broker may have others
}

namespace {

// Makes a call that takes a callback and returns what the callback gets.
template <class Result, class Start>
std::future<absl::StatusOr<Result>> FutureOf(Start start) {
  auto promise = std::make_shared<std::promise<absl::StatusOr<Result>>>();
  std::future<absl::StatusOr<Result>> future = promise->get_future();
  start([promise](absl::StatusOr<Result> result) { promise->set_value(std::move(result)); });
  return future;
}

absl::Status WorkflowsUnsupported() {
  return absl::UnimplementedError("this client does not support workflows; use a TestBroker in tests");
}

absl::Status CursorsUnsupported() {
  return absl::UnimplementedError("this client has no source cursors; use a TestBroker in tests");
}

absl::Status LookupUnsupported() { return absl::UnimplementedError("this client cannot find tasks by unique key"); }

absl::Status FilesUnsupported() { return absl::UnimplementedError("this client does not support files"); }

absl::Status CacheUnsupported() {
  return absl::UnimplementedError("this client has no result cache; use a TestBroker in tests");
}

}  // namespace

std::future<absl::StatusOr<EnqueueResult>> Client::EnqueueFuture(NewTask task) {
  return FutureOf<EnqueueResult>([&](EnqueueCallback done) { EnqueueAsync(std::move(task), std::move(done)); });
}

std::future<absl::StatusOr<std::vector<EnqueueResult>>> Client::EnqueueManyFuture(std::vector<NewTask> tasks) {
  return FutureOf<std::vector<EnqueueResult>>(
      [&](EnqueueManyCallback done) { EnqueueManyAsync(std::move(tasks), std::move(done)); });
}

std::future<absl::StatusOr<TaskInfo>> Client::WaitFuture(TaskId id, absl::Duration timeout) {
  return FutureOf<TaskInfo>([&](WaitCallback done) { WaitAsync(id, timeout, std::move(done)); });
}

std::future<absl::StatusOr<TaskInfo>> Client::WaitFuture(const std::string& uid, absl::Duration timeout) {
  return FutureOf<TaskInfo>([&](WaitCallback done) { WaitAsync(uid, timeout, std::move(done)); });
}

absl::StatusOr<EnqueueResult> Client::Enqueue(NewTask task) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  const internal::AsyncFailures::BlockingScope blocking;
  const BlockingCall call(this);
  return EnqueueFuture(std::move(task)).get();
}

absl::StatusOr<std::vector<EnqueueResult>> Client::EnqueueMany(std::vector<NewTask> tasks) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  const internal::AsyncFailures::BlockingScope blocking;
  const BlockingCall call(this);
  return EnqueueManyFuture(std::move(tasks)).get();
}

absl::Status Client::Flush(absl::Duration) { return absl::UnimplementedError("this client does not support Flush"); }

absl::StatusOr<std::string> Client::ResultLink(TaskId, absl::Duration) {
  return absl::UnimplementedError("this client does not support signed URLs");
}

absl::Status Client::Stream(TaskId, const TaskStreamCallback&, const TaskStreamOptions&) {
  return absl::UnimplementedError("this client does not support output streams");
}

absl::StatusOr<std::string> Client::StreamLink(TaskId, absl::Duration) {
  return absl::UnimplementedError("this client does not support output streams");
}

absl::StatusOr<std::string> Client::Call(const std::string&, const std::string&) {
  return absl::UnimplementedError("this client does not support generic calls; use a TestBroker in tests");
}

absl::StatusOr<bool> Client::ForceCancelTask(TaskId id, const std::string& reason) { return CancelTask(id, reason); }

absl::StatusOr<TaskId> Client::RerunTask(TaskId) {
  return absl::UnimplementedError("this client does not support rerunning tasks");
}

absl::StatusOr<TaskId> Client::SignalTask(const SignalTarget&, const std::string&, StepValue, const std::string&) {
  return WorkflowsUnsupported();
}

absl::StatusOr<WorkflowInfo> Client::GetWorkflow(TaskId) { return WorkflowsUnsupported(); }

absl::StatusOr<WorkflowInfo> Client::GetWorkflowWithValues(TaskId, const std::string&) {
  return WorkflowsUnsupported();
}

absl::Status Client::RetryWorkflow(TaskId, const std::string&) { return WorkflowsUnsupported(); }

absl::StatusOr<std::optional<EnqueueResult>> Client::EnqueueOrSpool(NewTask task) {
  ASSIGN_OR_RETURN(EnqueueResult result, Enqueue(std::move(task)));
  return std::make_optional(std::move(result));
}

absl::StatusOr<SpoolStatus> Client::FlushSpool(absl::Duration) { return GetSpoolStatus(); }

absl::StatusOr<SpoolStatus> Client::GetSpoolStatus() { return SpoolStatus(); }

absl::StatusOr<FetchResult> Client::Fetch(NewTask task, absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  ASSIGN_OR_RETURN(const EnqueueResult enqueued, Enqueue(std::move(task)));
  return cache_client::ToFetchResult(WaitTask(enqueued.id, deadline - ElapsedNow()));
}

absl::StatusOr<bool> Client::InvalidateCache(const std::string&, const std::string&) { return CacheUnsupported(); }

absl::StatusOr<bool> Client::InvalidateCacheFor(const NewTask&) { return CacheUnsupported(); }

absl::Status Client::ClearCache(const std::string&) { return CacheUnsupported(); }

absl::StatusOr<SourceCursor> Client::GetCursor(const std::string&, const std::string&) { return CursorsUnsupported(); }

absl::StatusOr<std::vector<SourceCursor>> Client::ListCursors(const std::string&) { return CursorsUnsupported(); }

absl::StatusOr<AdvancedCursor> Client::AdvanceCursor(const SourceCursor&, std::vector<NewTask>) {
  return CursorsUnsupported();
}

absl::StatusOr<TaskId> Client::FindTaskByKey(const std::string&, const std::string&) { return LookupUnsupported(); }

absl::StatusOr<TaskId> Client::FindTask(const UniqueKeyHolder& key, std::optional<absl::Duration>) {
  if (key.group) return LookupUnsupported();
  return FindTaskByKey(key.queue, key.unique_key);
}

absl::StatusOr<TaskInfo> Client::WaitTaskOfKey(const UniqueKeyHolder& key, absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  ASSIGN_OR_RETURN(const TaskId id, FindTask(key, timeout));
  return WaitTaskOfType(id, key.type, deadline - ElapsedNow());
}

absl::StatusOr<TaskInfo> Client::WaitTaskOfType(TaskId id, const std::string& type, absl::Duration timeout) {
  return internal::RequireType(WaitTask(id, timeout), type);
}

absl::StatusOr<TaskInfo> internal::RequireType(absl::StatusOr<TaskInfo> task, const std::string& type) {
  // Of a task without retention, only the outcome may be left. The broker checks workflows, since it knows the graphs.
  if (!task.ok() || type.empty() || task->type.empty() || task->type == type || task->is_workflow) return task;
  return absl::FailedPreconditionError("task " + task->id.ToString() + " has the type " + task->type + ", not " + type +
                                       "; check the task ID");
}

absl::StatusOr<TaskInfo> Client::GetTaskByKey(const std::string& queue, const std::string& unique_key,
                                              bool include_payload) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskByKey(queue, unique_key));
  return GetTask(id, include_payload);
}

absl::StatusOr<TaskExplanation> Client::ExplainTaskByKey(const std::string& queue, const std::string& unique_key) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskByKey(queue, unique_key));
  return ExplainTask(id);
}

absl::StatusOr<bool> Client::CancelTaskByKey(const std::string& queue, const std::string& unique_key,
                                             const std::string& reason) {
  ASSIGN_OR_RETURN(const TaskId id, FindTaskByKey(queue, unique_key));
  return CancelTask(id, reason);
}

absl::StatusOr<TaskInfo> Client::WaitTaskByKey(const std::string& queue, const std::string& unique_key,
                                               absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  ASSIGN_OR_RETURN(const TaskId id, FindTaskByKey(queue, unique_key));
  return WaitTask(id, deadline - ElapsedNow());
}

absl::StatusOr<DeleteTaskResult> Client::DeleteTasksByKey(const std::string&, const std::string&,
                                                          const DeleteTaskOptions&) {
  return LookupUnsupported();
}

absl::StatusOr<DeleteTaskResult> Client::DeleteTaskById(TaskId, const DeleteTaskOptions&) {
  return absl::UnimplementedError("this client supports only DeleteTask");
}

absl::StatusOr<TaskInfo> Client::WaitTask(TaskId id, absl::Duration timeout) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  const BlockingCall call(this);
  return WaitFuture(id, timeout).get();
}

absl::StatusOr<TaskId> Client::Enqueue(const std::string& queue, const std::string& type, std::string payload,
                                       EnqueueOptions options) {
  absl::StatusOr<EnqueueResult> result = Enqueue(NewTask{queue, type, std::move(payload), std::move(options)});
  if (!result.ok()) return result.status();
  return result->id;
}

absl::StatusOr<TaskId> Client::Enqueue(const std::string& queue, const std::string& type,
                                       const google::protobuf::MessageLite& payload, EnqueueOptions options) {
  NewTask task{queue, type, "", std::move(options)};
  internal::SetPayload(internal::EncodeMessage(payload), &task);
  ASSIGN_OR_RETURN(const EnqueueResult result, Enqueue(std::move(task)));
  return result.id;
}

absl::Status Client::Download(const TaskRef&, const std::string&, const FileSink&, FileOptions) {
  return FilesUnsupported();
}

absl::Status Client::DownloadTo(const TaskRef& task, const std::string& name, const std::string& path,
                                FileOptions options) {
  return file_transfer::WriteToPath(path, [&](const FileSink& sink) { return Download(task, name, sink, options); });
}

absl::StatusOr<std::string> Client::FileLink(const TaskRef&, const std::string&, absl::Duration, FileOptions) {
  return absl::UnimplementedError("this client does not support signed URLs");
}

absl::StatusOr<File> Client::UploadFile(const std::string&, const std::string&, const FileSource&, absl::Duration) {
  return FilesUnsupported();
}

absl::Status Client::AbortUpload(const std::string&, const File&) { return FilesUnsupported(); }

EnqueueAllResult Client::EnqueueGenerated(const TaskGenerator& next) {
  return many_tasks::EnqueueAll(*this, {}, next,
                                [this](std::vector<NewTask> tasks) { return EnqueueMany(std::move(tasks)); });
}

absl::StatusOr<std::vector<absl::StatusOr<TaskInfo>>> Client::WaitTasks(const std::vector<TaskRef>& tasks,
                                                                        absl::Duration timeout) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  const absl::Duration deadline = ElapsedNow() + timeout;
  std::vector<absl::StatusOr<TaskInfo>> outcomes;
  for (const TaskRef& task : tasks) {
    absl::StatusOr<TaskInfo> outcome = WaitTask(task.ToString(), deadline - ElapsedNow());
    if (outcome.ok() && !outcome->finished()) return many_tasks::WaitTimedOut(task);
    outcomes.push_back(std::move(outcome));
  }
  return outcomes;
}

absl::StatusOr<std::string> Client::ResultOf(absl::StatusOr<TaskInfo> task) {
  if (!task.ok()) return task.status();
  switch (task->state) {
    case TaskState::kCompleted:
      if (IsUnavailableResult(task->result_content_type)) return UnavailableResultError(task->id.ToString());
      return std::move(task->result);
    case TaskState::kCancelled:
      return absl::CancelledError("the task was cancelled");
    case TaskState::kDead: {
      std::string message = "the task is dead: ";
      message += task->dead_reason == "attempts used up" ? "retries exhausted" : task->dead_reason;
      if (!task->attempts.empty() && !task->attempts.back().error_message.empty()) {
        message += "; last error: " + task->attempts.back().error_message;
      }
      return absl::AbortedError(message);
    }
    default:
      return absl::DeadlineExceededError(std::string("the task is still ") + ToString(task->state) +
                                         (task->waiting_reason.empty() ? "" : ": " + task->waiting_reason));
  }
}

absl::StatusOr<BulkJobInfo> BulkClient::Wait(const std::string& id, absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  absl::Duration pause = absl::Milliseconds(20);  // short at first, for short jobs
  while (true) {
    ASSIGN_OR_RETURN(BulkJobInfo job, Get(id));
    if (job.ended()) return job;
    if (ElapsedNow() >= deadline) return absl::DeadlineExceededError("bulk job " + id + " is still running");
    absl::SleepFor(std::min(pause, deadline - ElapsedNow()));
    pause = std::min(pause * 2, absl::Seconds(1));
  }
}

absl::Status ClientOptions::Validate() const {
  if (const absl::Status listed = SplitBrokers(broker).status(); !listed.ok()) {
    return InvalidField("broker", std::string(listed.message()));
  }
  if (timeout < absl::Milliseconds(1) || timeout > absl::Hours(24))
    return InvalidField("timeout", "must be 1 ms to 24 h");
  if (in_flight_bytes < (1 << 20) || in_flight_bytes > (1 << 30)) {
    return InvalidField("in_flight_bytes", "must be 1 MiB to 1 GiB");
  }
  if (reconnect_min < absl::Milliseconds(1) || reconnect_max < reconnect_min) {
    return InvalidField("reconnect_max", "must be at least reconnect_min, which must be at least 1 ms");
  }
  if (spool_max_bytes < spool::kBlockBytes) return InvalidField("spool_max_bytes", "must be at least 4096");
  if (spool_timeout < absl::Milliseconds(1) || spool_timeout > absl::Minutes(1)) {
    return InvalidField("spool_timeout", "must be 1 ms to 1 min");
  }
  if (close_timeout < absl::ZeroDuration() || close_timeout > absl::Hours(24)) {
    return InvalidField("close_timeout", "must be 0 to 24 h");
  }
  if (cert_file.empty() != key_file.empty())
    return InvalidField("cert_file", "set both cert_file and key_file, or neither");
  return absl::OkStatus();
}

}  // namespace penstock
