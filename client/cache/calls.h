#ifndef PENSTOCK_CLIENT_CACHE_CALLS_H_
#define PENSTOCK_CLIENT_CACHE_CALLS_H_

#include "client/grpc_calls.h"
#include "client/wait_calls.h"

namespace penstock::cache_client {

// Errors are those of Client::Wait.
absl::StatusOr<FetchResult> ToFetchResult(absl::StatusOr<TaskInfo> task);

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
