#ifndef PENSTOCK_CLIENT_CACHE_TYPES_H_
#define PENSTOCK_CLIENT_CACHE_TYPES_H_

// The result cache; see docs/guides/cache.md.

#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "common/task_id.h"

namespace penstock {

// Each duration is at most 365 days.
struct CacheOptions {
  std::string key = {};                        // replaces the payload in the cache key
  absl::Duration ttl = {};                     // required; counts from the task's completion
  absl::Duration stale_while_revalidate = {};  // after the ttl: serve the result while one task refreshes it
  absl::Duration stale_if_error = {};          // after the ttl: Client::Fetch serves the result if its refresh fails
  // The headers on which the result depends. Default: all except trace context.
  std::optional<std::vector<std::string>> vary = {};
};

// What an enqueue found in the cache.
struct CacheInfo {
  enum class Status { kUnknown, kMiss, kHit, kStale, kJoined };  // numbered as v1::CacheStatus

  Status status = Status::kUnknown;
  std::string key = {};
  absl::Duration age = {};  // of the result, with kHit and kStale
};

struct FetchResult {
  TaskId id = {};  // the task that computed the result
  std::string result = {};
  std::string content_type = {};
  bool stale = false;                   // older than the ttl
  std::optional<CacheInfo> cache = {};  // as in EnqueueResult
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_CACHE_TYPES_H_
