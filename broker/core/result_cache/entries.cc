#include "broker/core/result_cache/entries.h"

#include <algorithm>
#include <utility>

#include "broker/core/erasure/relations.h"
#include "broker/core/result_cache/variants.h"
#include "broker/core/usage/limits.h"
#include "common/status.h"
#include "common/unavailable_result.h"
#include "common/units.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::result_cache {
namespace {

// The engine thread copies a result up to this size for each hit. The read pool serves larger ones.
constexpr size_t kMaxCopyBytes = 4 << 10;
// How long a caller that got a task ID has to read the result.
constexpr Span kReadGrace = kMinute;
// How often the janitor checks whether a pending task has ended without a result.
constexpr Span kPendingCheck = 10 * kMinute;
// Bounds the work of an invalidation. For a key with more variants, the whole queue is invalidated.
constexpr size_t kMaxInvalidatedVariants = 10'000;
// Bounds the work of a read by base key.
constexpr size_t kMaxReadVariants = 1'000;

// Rounds up, as the API does.
Span PolicySpan(const google::protobuf::Duration& duration) {
  return duration.seconds() * kSecond + (duration.nanos() + 999) / 1'000;
}

Span Lifetime(const v1::CachePolicy& policy) {
  return PolicySpan(policy.ttl()) +
         std::max(PolicySpan(policy.stale_while_revalidate()), PolicySpan(policy.stale_if_error()));
}

absl::StatusOr<v1::CachePolicy> LoadPolicy(Lifecycle& lifecycle, TaskId task) {
  ASSIGN_OR_RETURN(const Lifecycle::StoredTask stored, lifecycle.Load(task));
  if (stored.block == nullptr) return absl::DataLossError("its block is missing");
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(stored.spec(), &spec));
  return spec.cache();
}

// Format 5 stored tasks with headers under their base key. Only an unfinished task can still tell.
bool IsUnderWrongKey(Lifecycle& lifecycle, const records::CacheRecord& record) {
  if (record.has_headers_hash() || record.pending_task_id() == 0) return false;
  const auto stored = lifecycle.Load(TaskId(record.pending_task_id()));
  v1::TaskSpec spec;
  return stored.ok() && stored->block != nullptr && ParseRecord(stored->spec(), &spec).ok() &&
         !KeyHeaders(spec).empty();
}

}  // namespace

std::optional<records::CacheRecord> Entries::Find(const QueueState& queue, std::string_view key) {
  auto record = GetRecord<records::CacheRecord>(context_.commit, Family::kIndex, context_.keys.Cache(queue.id, key));
  if (!record.ok() && !absl::IsNotFound(record.status())) {
    context_.Unreadable(record.status(), "a cache entry of queue " + queue.name);
  }
  if (!record.ok() || record->generation() != queue.cache_generation) return std::nullopt;
  if (IsUnderWrongKey(lifecycle_, *record)) return std::nullopt;
  if (record->result().expire_time() <= context_.now.wall) record->clear_result();
  return *std::move(record);
}

std::optional<records::CacheRecord> Entries::FindExplicit(const QueueState& queue, std::string_view key) {
  std::optional<records::CacheRecord> record = Find(queue, key);
  if (!record || record->has_readable_by_base_key() || BaseKey(key) != key) return record;
  // During a refresh, the hash describes the pending task and not the result.
  const bool is_refreshing = record->has_result() && record->pending_task_id() != 0;
  if (record->headers_hash() == 0 && !is_refreshing) return record;
  context_.commit.Delete(Family::kIndex, context_.keys.Cache(queue.id, key));
  return std::nullopt;
}

absl::StatusOr<std::optional<records::CacheRecord>> Entries::FindOnlyVariant(const QueueState& queue,
                                                                             std::string_view base) {
  ASSIGN_OR_RETURN(const std::vector<std::string> keys, ListVariants(queue, base, kMaxReadVariants));
  std::optional<records::CacheRecord> only;
  for (const std::string& key : keys) {
    std::optional<records::CacheRecord> record = Find(queue, key);
    if (!record || !record->has_result() || !record->readable_by_base_key()) continue;
    if (only || keys.size() == kMaxReadVariants) {
      return absl::FailedPreconditionError(
          fmt::format("this key has results for several types, groups or header values; use the full cache key that "
                      "the enqueue returned, such as {}",
                      key));
    }
    only = std::move(record);
  }
  return only;
}

absl::StatusOr<std::vector<std::string>> Entries::ListVariants(const QueueState& queue, std::string_view base,
                                                               size_t limit) {
  const size_t prefix_bytes = context_.keys.Cache(queue.id, "").size();
  const std::string begin = context_.keys.Cache(queue.id, base).append(kVariantMark);
  std::vector<std::string> keys;
  RETURN_IF_ERROR(context_.commit.Scan(Family::kIndex, begin, begin + '~', [&](std::string_view key, std::string_view) {
    keys.emplace_back(key.substr(prefix_bytes));
    return keys.size() < limit;
  }));
  return keys;
}

TaskId Entries::Joinable(const records::CacheRecord& record) {
  const TaskId task(record.pending_task_id());
  // A task in the open block cannot be loaded yet, and nothing can have happened to it.
  if (task.empty() || task.block() == context_.state.next().block) return task;
  if (Lease* lease = context_.state.FindLease(task)) {
    lifecycle_.LoadDetails(lease);
    return lease->cached && !lease->cancel_requested ? task : TaskId();
  }
  const auto stored = lifecycle_.Load(task);
  if (!stored.ok() && !absl::IsNotFound(stored.status())) {
    context_.Unreadable(stored.status(), "task " + task.ToString());
  }
  if (!stored.ok() || stored->block == nullptr || !stored->extras().cached) return {};
  if (stored->record && (stored->record->ending() || IsFinal(static_cast<State>(stored->record->state())))) return {};
  return lifecycle_.WasPurged(task) ? TaskId() : task;
}

CachedResult Entries::Serve(const records::CacheRecord& record, bool include_result) {
  context_.effects.needs_leadership = true;
  const records::CacheRecord::Result& stored = record.result();
  CachedResult cached;
  cached.task = TaskId(stored.task_id());
  cached.age = context_.now.wall - stored.end_time();
  cached.included = include_result && stored.has_copy();
  if (cached.included) {
    cached.result = stored.copy().result();
    cached.content_type = stored.copy().content_type();
  }
  return cached;
}

void Entries::Start(const QueueState& queue, std::string_view key, const Lookup& lookup, uint64_t scope, TaskId task) {
  if (const std::string_view base = BaseKey(key); base != key) {
    // This key has callers with headers, so a result of format 5 may belong to one of them.
    const std::optional<records::CacheRecord> old = Find(queue, base);
    if (old && !old->has_headers_hash()) context_.commit.Delete(Family::kIndex, context_.keys.Cache(queue.id, base));
  }
  const std::string store_key = context_.keys.Cache(queue.id, key);
  const std::optional<records::CacheRecord> existing = Find(queue, key);
  if (!existing) context_.forgotten[BucketOf(context_.now.wall + kPendingCheck)].push_back(store_key);
  records::CacheRecord record = existing.value_or(records::CacheRecord());
  record.set_generation(queue.cache_generation);
  record.set_scope(scope);
  record.set_pending_task_id(task.value());
  record.set_headers_hash(0);
  record.set_readable_by_base_key(lookup.readable_by_base_key);
  record.clear_joined();
  erasure::RelateCacheEntry(context_, task, queue.id, store_key);
  context_.Put(Family::kIndex, store_key, record);
}

void Entries::Join(const QueueState& queue, std::string_view key) {
  std::optional<records::CacheRecord> record = Find(queue, key);
  if (!record || record->joined()) return;
  record->set_joined(true);
  context_.Put(Family::kIndex, context_.keys.Cache(queue.id, key), *record);
}

absl::Status Entries::CheckNotShared(const Lifecycle::StoredTask& task) {
  const QueueState* queue = context_.state.FindQueue(task.lane.queue);
  if (queue == nullptr || task.block == nullptr || !task.extras().cached) return absl::OkStatus();
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(task.spec(), &spec));
  const std::optional<records::CacheRecord> record = Find(*queue, spec.cache().effective_key());
  if (!record || !record->joined() || Joinable(*record) != task.id) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("other callers have joined task {} through the result cache, and would fail too; stop waiting for "
                  "it instead, or cancel it with force (--force)",
                  task.id.ToString()));
}

void Entries::Fill(Lease* lease, std::string_view result, std::string_view content_type) {
  const QueueState& queue = *context_.state.FindQueue(lease->queue);
  const Span retention = usage::CapRetention(
      context_, queue, lease->result_retention >= 0 ? lease->result_retention : queue.settings.result_retention);
  lease->result_retention = std::max(retention, kReadGrace);
  if (IsUnavailableResult(content_type)) return;
  const auto policy = LoadPolicy(lifecycle_, lease->task);
  if (!policy.ok()) return context_.Unreadable(policy.status(), "task " + lease->task.ToString());
  std::optional<records::CacheRecord> record = Find(queue, policy->effective_key());
  if (!record || record->pending_task_id() != lease->task.value()) return;

  const Span lifetime = usage::CapRetention(context_, queue, Lifetime(*policy));
  lease->result_retention = std::max(retention, lifetime + kReadGrace);
  record->clear_pending_task_id();
  record->clear_result();
  records::CacheRecord::Result& stored = *record->mutable_result();
  stored.set_task_id(lease->task.value());
  stored.set_end_time(context_.now.wall);
  stored.set_expire_time(context_.now.wall + lifetime);
  if (result.size() <= kMaxCopyBytes) {
    stored.mutable_copy()->set_result(std::string(result));
    stored.mutable_copy()->set_content_type(std::string(content_type));
  }
  const std::string store_key = context_.keys.Cache(queue.id, policy->effective_key());
  context_.Put(Family::kIndex, store_key, *record);
  context_.forgotten[BucketOf(stored.expire_time())].push_back(store_key);
}

void Entries::Abandon(const Lease& lease) {
  const auto policy = LoadPolicy(lifecycle_, lease.task);
  if (!policy.ok()) return context_.Unreadable(policy.status(), "task " + lease.task.ToString());
  std::optional<records::CacheRecord> record = Find(*context_.state.FindQueue(lease.queue), policy->effective_key());
  if (!record || record->pending_task_id() != lease.task.value()) return;
  record->clear_pending_task_id();
  context_.Put(Family::kIndex, context_.keys.Cache(lease.queue, policy->effective_key()), *record);
}

void Entries::Expire(std::string_view store_key) {
  constexpr size_t kPrefixBytes = 1 + 1 + 4;  // see Keys::Cache
  const QueueState* queue = store_key.size() < kPrefixBytes
                                ? nullptr
                                : context_.state.FindQueue(QueueId(Decoder(store_key.substr(2)).Big32()));
  if (queue != nullptr) {
    const std::optional<records::CacheRecord> record = Find(*queue, store_key.substr(kPrefixBytes));
    if (record && record->has_result()) return;  // Fill has put it on a later list
    if (record && !Joinable(*record).empty()) {
      context_.forgotten[BucketOf(context_.now.wall + kPendingCheck)].emplace_back(store_key);
      return;
    }
  }
  context_.commit.Delete(Family::kIndex, store_key);
}

void Entries::Apply(const GetCommand& command) {
  if (const QueueState* queue = context_.state.FindQueue(command.queue)) {
    std::optional<records::CacheRecord> record = Find(*queue, command.key);
    // A caller's stale-if-error fallback has a max_age, and must never get another caller's variant.
    if ((!record || !record->has_result()) && command.max_age == kNever) {
      auto variant = FindOnlyVariant(*queue, command.key);
      if (!variant.ok()) return context_.ReplyTo(command.ticket, variant.status());
      record = *std::move(variant);
    }
    if (record && record->has_result() && context_.now.wall - record->result().end_time() < command.max_age) {
      return context_.ReplyTo(command.ticket, Serve(*record, /*include_result=*/true));
    }
  }
  context_.ReplyTo(command.ticket,
                   absl::NotFoundError(fmt::format("queue {} has no cached result for this key{}", command.queue,
                                                   command.max_age == kNever ? "" : " within max_age")));
}

void Entries::Apply(const InvalidateCommand& command) {
  // Also in a relaxed queue, and if nothing is found.
  context_.effects.needs_sync = true;
  context_.effects.needs_leadership = true;
  QueueState* queue = context_.state.FindQueue(command.queue);
  if (queue == nullptr) return context_.ReplyTo(command.ticket, InvalidateReply{false});
  ++queue->times.cache_invalidations;
  if (!command.key) {
    InvalidateAll(queue);
    return context_.ReplyTo(command.ticket, InvalidateReply{true});
  }
  const std::string_view base = BaseKey(*command.key);
  auto keys = ListVariants(*queue, base, kMaxInvalidatedVariants + 1);
  if (!keys.ok()) return context_.ReplyTo(command.ticket, keys.status());
  bool found = keys->size() > kMaxInvalidatedVariants;
  if (found) InvalidateAll(queue);
  keys->emplace_back(base);
  for (const std::string& key : *keys) {
    if (!found) {
      const std::optional<records::CacheRecord> record = Find(*queue, key);
      found = record && (record->has_result() || !Joinable(*record).empty());
    }
    context_.commit.Delete(Family::kIndex, context_.keys.Cache(queue->id, key));
  }
  context_.ReplyTo(command.ticket, InvalidateReply{found});
}

void Entries::InvalidateAll(QueueState* queue) {
  ++queue->cache_generation;
  PutQueueRecord(context_, *queue);
}

std::string Entries::Describe(TaskId task) {
  const auto stored = lifecycle_.Load(task);
  if (!stored.ok() || stored->block == nullptr || !stored->extras().cached) return "";
  const auto policy = LoadPolicy(lifecycle_, task);
  if (!policy.ok()) return fmt::format("its result will not be cached: {}", ToStd(policy.status().message()));
  const auto record = Find(*context_.state.FindQueue(stored->lane.queue), policy->effective_key());
  if (!record || record->pending_task_id() != task.value()) {
    return "its result will not be cached, because its key was invalidated or released";
  }
  const Span limit = usage::MaxRetention(context_, *context_.state.FindQueue(stored->lane.queue));
  const Span ttl = std::min(PolicySpan(policy->ttl()), limit != 0 ? limit : kNever);
  std::string text = fmt::format("its result will be cached for {}", penstock::FormatDuration(ToDuration(ttl)));
  if (record->has_result()) {
    text += fmt::format(", replacing that of task {}, which is {} old", TaskId(record->result().task_id()).ToString(),
                        penstock::FormatDuration(ToDuration(context_.now.wall - record->result().end_time())));
  }
  return text;
}

}  // namespace penstock::broker::result_cache
