#ifndef PENSTOCK_CLIENT_CACHE_CALLS_H_
#define PENSTOCK_CLIENT_CACHE_CALLS_H_

#include "client/grpc_calls.h"
#include "client/wait_calls.h"

namespace penstock::cache_client {

// Errors are those of Client::Wait.
absl::StatusOr<FetchResult> ToFetchResult(absl::StatusOr<TaskInfo> task);

// Whether a header of the task belongs in its cache key.
bool VariesByHeader(const v1::TaskSpec& task);
// Takes the result of a task with the cache option, and warns if the broker ignored that option or the headers.
void WarnIfIgnored(const EnqueueResult& result, bool varies_by_header);

// The client's side of the result cache. Thread-safe.
class Calls {
 public:
  Calls(GrpcCalls& calls, WaitCalls& waits) : calls_(calls), waits_(waits) {}

  // See Client::Fetch. REQUIRES: the task has the cache option.
  absl::StatusOr<FetchResult> Fetch(NewTask task, absl::Duration timeout);
  absl::StatusOr<bool> Invalidate(const v1::InvalidateCacheRequest& request);

 private:
  absl::StatusOr<FetchResult> Resolve(const std::string& queue, TaskId id, const v1::CacheLookup& lookup,
                                      absl::Duration deadline);
  absl::StatusOr<FetchResult> Read(const v1::CachedResult& cached, bool stale);

  GrpcCalls& calls_;
  WaitCalls& waits_;
};

}  // namespace penstock::cache_client

#endif  // PENSTOCK_CLIENT_CACHE_CALLS_H_
