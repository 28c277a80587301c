#include "client/cache/calls.h"

#include <utility>

#include "client/task_spec.h"
#include "client/trace_context.h"
#include "common/clock.h"
#include "common/unavailable_result.h"

namespace penstock::cache_client {

absl::StatusOr<FetchResult> ToFetchResult(absl::StatusOr<TaskInfo> task) {
  if (!task.ok()) return task.status();
  FetchResult fetched{.id = task->id, .content_type = task->result_content_type};
  ASSIGN_OR_RETURN(fetched.result, Client::ResultOf(std::move(task)));
  return fetched;
}

absl::StatusOr<FetchResult> Calls::Fetch(NewTask task, absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  const absl::Duration call_timeout = task.options.timeout;
  // Only the unary call returns a cached result inline.
  v1::EnqueueRequest request;
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), request.mutable_task()));
  RETURN_IF_ERROR(PropagateTrace(CurrentTrace(), request.mutable_task()->mutable_headers()));
  const auto response = calls_.Ask(&v1::TaskService::Stub::Enqueue, request, GrpcCalls::IfAway::kRepeat, call_timeout);
  if (!response.ok()) return response.status();
  EnqueueResult enqueued = ToEnqueueResult(response->result());
  auto fetched = Resolve(request.task().queue(), enqueued.id, response->result().cache(), deadline);
  if (fetched.ok()) fetched->cache = std::move(enqueued.cache);
  return fetched;
}

absl::StatusOr<FetchResult> Calls::Resolve(const std::string& queue, TaskId id, const v1::CacheLookup& lookup,
                                           absl::Duration deadline) {
  if (lookup.has_cached()) return Read(lookup.cached(), lookup.status() == v1::CACHE_STATUS_STALE);
  if (!lookup.has_fallback_max_age()) return ToFetchResult(waits_.Await(id, deadline));
  ASSIGN_OR_RETURN(TaskInfo task, waits_.Await(id, deadline, /*until_failure=*/true));
  const bool has_result = task.state == TaskState::kCompleted && !IsUnavailableResult(task.result_content_type);
  if (has_result || task.state == TaskState::kCancelled) return ToFetchResult(std::move(task));
  // The previous result may have been invalidated since the enqueue.
  v1::GetCachedResultRequest request;
  request.set_queue(queue);
  request.set_key(lookup.key());
  *request.mutable_max_age() = lookup.fallback_max_age();
  const auto fallback = calls_.Ask(&v1::TaskService::Stub::GetCachedResult, request);
  if (fallback.ok()) return Read(fallback->cached(), fallback->cached().task_id() != id.ToString());
  if (!absl::IsNotFound(fallback.status())) return fallback.status();
  return task.finished() ? ToFetchResult(std::move(task)) : ToFetchResult(waits_.Await(id, deadline));
}

absl::StatusOr<FetchResult> Calls::Read(const v1::CachedResult& cached, bool stale) {
  // Entries of storage format 5 can hold such a result.
  if (IsUnavailableResult(cached.result_content_type())) return UnavailableResultError(cached.task_id());
  FetchResult fetched{TaskId::Parse(cached.task_id()).value_or(TaskId()), cached.result(),
                      cached.result_content_type()};
  if (!cached.result_included()) {
    ASSIGN_OR_RETURN(auto response, calls_.Ask(&v1::TaskService::Stub::WaitTask, cached.task_id()));
    ASSIGN_OR_RETURN(fetched, ToFetchResult(ToTaskInfo(std::move(*response.mutable_task()))));
  }
  fetched.stale = stale;
  return fetched;
}

absl::StatusOr<bool> Calls::Invalidate(const v1::InvalidateCacheRequest& request) {
  ASSIGN_OR_RETURN(const auto response, calls_.Ask(&v1::TaskService::Stub::InvalidateCache, request));
  return response.found();
}

}  // namespace penstock::cache_client
