#ifndef PENSTOCK_BROKER_CORE_RESULT_CACHE_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_RESULT_CACHE_COMMANDS_H_

// The result cache's commands and replies.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "broker/model/types.h"

namespace penstock::broker::result_cache {

// The cache policy of one task of an EnqueueCommand.
struct Lookup {
  size_t index = 0;  // of the task
  std::string key;
  Span ttl = 0;
  Span stale_while_revalidate = 0;
  Span stale_if_error = 0;
  bool is_explicit = false;           // the caller has chosen the key
  bool readable_by_base_key = false;  // as in CacheRecord
};

// Answered by a CachedResult, or NotFound.
struct GetCommand {
  Ticket ticket;
  std::string queue;
  std::string key;
  Span max_age = kNever;
  static bool read_only() { return true; }
};

struct InvalidateCommand {
  Ticket ticket;
  std::string queue;
  std::optional<std::string> key;  // absent: all keys
  static bool read_only() { return false; }
};

struct InvalidateReply {
  bool found = false;
};

// As in penstock.v1.CachedResult.
struct CachedResult {
  TaskId task;
  Span age = 0;
  bool included = false;
  std::string result;
  std::string content_type;
};

// The numbers equal penstock.v1.CacheStatus.
enum class LookupStatus : uint8_t { kMiss = 1, kHit = 2, kStale = 3, kJoined = 4 };

// As in penstock.v1.CacheLookup.
struct LookupReply {
  size_t index = 0;  // of the task
  LookupStatus status = LookupStatus::kMiss;
  std::string key;
  std::optional<CachedResult> cached;
  TaskId refresh;
  Span fallback_max_age = 0;  // 0: no fallback
};

}  // namespace penstock::broker::result_cache

#endif  // PENSTOCK_BROKER_CORE_RESULT_CACHE_COMMANDS_H_
