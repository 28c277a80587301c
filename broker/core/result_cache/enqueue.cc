#include "broker/core/result_cache/enqueue.h"

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/core/result_cache/entries.h"
#include "broker/core/result_cache/key_warnings.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::result_cache {
namespace {

// A type contains no space.
uint64_t ScopeOf(const NewTask& task) { return NameHash(fmt::format("{} {}", task.type, task.group)); }

// Handles one command in three passes: it classifies the lookups, enqueues the tasks that must run, and builds the
// reply. The cache is unchanged if the command is rejected.
class CachedEnqueue {
 public:
  CachedEnqueue(CoreContext& context, Lifecycle& lifecycle, Enqueuer& enqueuer, const EnqueueCommand& command)
      : context_(context), enqueuer_(enqueuer), entries_(context, lifecycle), command_(command) {}

  absl::StatusOr<EnqueueReply> Run() {
    reply_.results.resize(command_.tasks.size());
    for (const Lookup& lookup : command_.cache_lookups) RETURN_IF_ERROR(Classify(lookup));
    RETURN_IF_ERROR(EnqueueRequired());
    for (const Decision& decision : decisions_) {
      if (decision.status == LookupStatus::kMiss) Start(decision, reply_.results[decision.lookup->index].task);
    }
    for (const Decision& decision : decisions_) {
      Answer(decision);
      Warn(decision);
    }
    return std::move(reply_);
  }

 private:
  // Shared by the command's lookups of one key.
  struct KeyState {
    records::CacheRecord record;
    TaskId pending;
    bool missed = false;
  };
  struct Decision {
    const Lookup* lookup;
    KeyState* key;
    LookupStatus status;
  };

  KeyState& Load(const NewTask& task, const Lookup& lookup) {
    const auto [found, added] = keys_.try_emplace(std::pair(task.queue, std::string_view(lookup.key)));
    KeyState& key = found->second;
    if (!added) return key;
    if (const QueueState* queue = context_.state.FindQueue(task.queue)) {
      key.record = entries_.Find(*queue, lookup.key).value_or(records::CacheRecord());
      key.pending = entries_.Joinable(key.record);
    }
    if (!key.record.has_result() && key.pending.empty()) key.record.set_scope(ScopeOf(task));
    return key;
  }

  Span AgeOf(const KeyState& key) const {
    return key.record.has_result() ? context_.now.wall - key.record.result().end_time() : kNever;
  }

  absl::Status Classify(const Lookup& lookup) {
    const NewTask& task = command_.tasks[lookup.index];
    KeyState& key = Load(task, lookup);
    if (key.record.scope() != ScopeOf(task)) {
      return InvalidField(command_.single ? "task.cache.key" : fmt::format("tasks[{}].cache.key", lookup.index),
                          "is in use by a task of another type or group; include both in the key, or invalidate it");
    }
    LookupStatus status = LookupStatus::kJoined;
    if (AgeOf(key) < lookup.ttl) {
      status = LookupStatus::kHit;
    } else if (AgeOf(key) < lookup.ttl + lookup.stale_while_revalidate) {
      status = LookupStatus::kStale;
    } else if (key.pending.empty() && !key.missed) {
      status = LookupStatus::kMiss;
      key.missed = true;
    }
    decisions_.push_back({&lookup, &key, status});
    return absl::OkStatus();
  }

  // Enqueues the command's tasks with these indexes.
  absl::StatusOr<EnqueueReply> Submit(const std::vector<size_t>& indexes, RequestId request_id) {
    if (indexes.empty()) return EnqueueReply();
    EnqueueCommand part;
    part.request_id = request_id;
    part.content_hash = command_.content_hash;
    part.principal = command_.principal;
    for (const size_t index : indexes) part.tasks.push_back(command_.tasks[index]);
    return enqueuer_.Submit(part);
  }

  // The request ID protects only the uncached tasks. A retry looks the others up again, because their first response
  // may have been invalidated.
  absl::Status EnqueueRequired() {
    std::vector<size_t> misses;
    for (const Decision& decision : decisions_) {
      if (decision.status == LookupStatus::kMiss) misses.push_back(decision.lookup->index);
    }
    std::vector<size_t> required;
    for (size_t i = 0; i < command_.tasks.size(); ++i) {
      if (!command_.tasks[i].cached) required.push_back(i);
    }
    const size_t uncached = required.size();
    required.insert(required.end(), misses.begin(), misses.end());

    auto enqueued = Submit(required, uncached == 0 ? RequestId() : command_.request_id);
    if (!enqueued.ok()) {
      RETURN_IF_ERROR(enqueuer_.CheckDelays(command_.tasks, "tasks"));  // names the task by its index in the request
      return enqueued.status();
    }
    reply_.changes = std::move(enqueued->changes);
    std::vector<EnqueueResult>& results = enqueued->results;
    if (enqueued->repeated) {
      if (results.size() < uncached)
        return InvalidField("request_id", "was used for a different request; use a new id");
      ASSIGN_OR_RETURN(const EnqueueReply missed, Submit(misses, RequestId()));
      results.resize(uncached);
      results.insert(results.end(), missed.results.begin(), missed.results.end());
    }
    for (size_t i = 0; i < required.size(); ++i) reply_.results[required[i]] = results[i];
    return absl::OkStatus();
  }

  QueueState& QueueOf(const Decision& decision) {
    return *context_.state.FindQueue(command_.tasks[decision.lookup->index].queue);
  }

  void Start(const Decision& decision, TaskId task) {
    decision.key->pending = task;
    entries_.Start(QueueOf(decision), *decision.lookup, decision.key->record.scope(), task);
    decision.key->record.clear_joined();
    if (!decision.key->record.has_result()) decision.key->record.set_headers_hash(decision.lookup->headers_hash);
  }

  // Returns an empty ID if the queue rejects the task. The stale result is served regardless.
  TaskId Refresh(const Decision& decision) {
    if (decision.key->pending.empty()) {
      const auto enqueued = Submit({decision.lookup->index}, RequestId());
      if (enqueued.ok()) Start(decision, enqueued->results.front().task);
    }
    return decision.key->pending;
  }

  void Answer(const Decision& decision) {
    const Lookup& lookup = *decision.lookup;
    const KeyState& key = *decision.key;
    QueueTimes& counts = QueueOf(decision).times;
    LookupReply& answer = reply_.cache_lookups.emplace_back();
    answer.index = lookup.index;
    answer.status = decision.status;
    answer.key = lookup.key;
    if (decision.status == LookupStatus::kHit || decision.status == LookupStatus::kStale) {
      const bool stale = decision.status == LookupStatus::kStale;
      ++(stale ? counts.cache_stale : counts.cache_hits);
      // The results of a batch could exceed the size limit of a message.
      answer.cached = entries_.Serve(key.record, /*include_result=*/command_.single);
      if (stale) answer.refresh = Refresh(decision);
      reply_.results[lookup.index] = {answer.cached->task, /*duplicate=*/true};
      return;
    }
    const bool joined = decision.status == LookupStatus::kJoined;
    ++(joined ? counts.cache_joined : counts.cache_misses);
    if (joined && !key.record.joined()) entries_.Join(QueueOf(decision), lookup.key);
    context_.effects.needs_leadership = true;
    const Span max_age = lookup.ttl + lookup.stale_if_error;
    if (AgeOf(key) < max_age) answer.fallback_max_age = max_age;
    reply_.results[lookup.index] = {key.pending, /*duplicate=*/joined};
  }

  void Warn(const Decision& decision) {
    const Lookup& lookup = *decision.lookup;
    const std::string_view type = command_.tasks[lookup.index].type;
    WarnIfKeyIsShared(context_, QueueOf(decision), type, lookup, decision.key->record);
    if (decision.status == LookupStatus::kMiss)
      WarnIfHeadersDefeatCache(context_, entries_, QueueOf(decision), type, lookup);
  }

  CoreContext& context_;
  Enqueuer& enqueuer_;
  Entries entries_;
  const EnqueueCommand& command_;
  std::map<std::pair<std::string_view, std::string_view>, KeyState> keys_;  // by queue and key
  std::vector<Decision> decisions_;
  EnqueueReply reply_;
};

}  // namespace

absl::StatusOr<EnqueueReply> EnqueueWithLookups(CoreContext& context, Lifecycle& lifecycle, Enqueuer& enqueuer,
                                                const EnqueueCommand& command) {
  return CachedEnqueue(context, lifecycle, enqueuer, command).Run();
}

}  // namespace penstock::broker::result_cache
