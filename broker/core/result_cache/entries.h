#ifndef PENSTOCK_BROKER_CORE_RESULT_CACHE_ENTRIES_H_
#define PENSTOCK_BROKER_CORE_RESULT_CACHE_ENTRIES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "broker/core/result_cache/commands.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::result_cache {

// Reads and writes the cache's records. It has no state of its own.
class Entries {
 public:
  Entries(CoreContext& context, Lifecycle& lifecycle) : context_(context), lifecycle_(lifecycle) {}

  // The key's record, without its result if that has expired. A corrupt record is reported, and counts as absent.
  std::optional<records::CacheRecord> Find(const QueueState& queue, std::string_view key);
  // Like Find, but deletes a record of format 6 that may belong to a caller with headers.
  std::optional<records::CacheRecord> FindExplicit(const QueueState& queue, std::string_view key);
  // The record's pending task if callers can still join it, or else an empty ID.
  TaskId Joinable(const records::CacheRecord& record);
  // REQUIRES: the record has a result.
  CachedResult Serve(const records::CacheRecord& record, bool include_result);

  // Makes `task` the key's pending task.
  void Start(const QueueState& queue, std::string_view key, const Lookup& lookup, uint64_t scope, TaskId task);
  // Notes that a second caller has the key's pending task.
  void Join(const QueueState& queue, std::string_view key);
  // FailedPrecondition if several callers wait for this task.
  absl::Status CheckNotShared(const Lifecycle::StoredTask& task);
  // Called before a cached task completes. Stores its result if it is still pending, and raises its retention.
  void Fill(Lease* lease, std::string_view result, std::string_view content_type);
  // Prevents Fill from storing the result of this cached task.
  void Abandon(const Lease& lease);
  // Deletes the record with this store key, unless it is still in use.
  void Expire(std::string_view store_key);

  void Apply(const GetCommand& command);
  void Apply(const InvalidateCommand& command);
  // The text of ExplainTaskResponse.cache.
  std::string Describe(TaskId task);

 private:
  // Up to `limit` keys of the variants of `base`.
  absl::StatusOr<std::vector<std::string>> ListVariants(const QueueState& queue, std::string_view base, size_t limit);
  // The only variant of an explicit key that has a result. FailedPrecondition if there are several.
  absl::StatusOr<std::optional<records::CacheRecord>> FindOnlyVariant(const QueueState& queue, std::string_view base);
  void InvalidateAll(QueueState* queue);

  CoreContext& context_;
  Lifecycle& lifecycle_;
};

}  // namespace penstock::broker::result_cache

#endif  // PENSTOCK_BROKER_CORE_RESULT_CACHE_ENTRIES_H_
