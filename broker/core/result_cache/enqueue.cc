#include "broker/core/result_cache/enqueue.h"

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/core/files/task_files.h"
#include "broker/core/result_cache/entries.h"
#include "broker/core/result_cache/variants.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::result_cache {
namespace {

// A type contains no space.
uint64_t ScopeOf(const NewTask& task) { return NameHash(fmt::format("{} {}", task.type, task.group)); }

// Handles one command in three passes: it classifies the lookups, enqueues the tasks that must run, and builds the
// reply. The cache is unchanged if the command is rejected.
class CachedEnqueue {
 public:
  CachedEnqueue(CoreContext& context, Lifecycle& lifecycle, Enqueuer& enqueuer, const EnqueueCommand& command)
      : context_(context),
        files_(lifecycle.files()),
        enqueuer_(enqueuer),
        entries_(context, lifecycle),
        command_(command) {}

  absl::StatusOr<EnqueueReply> Run() {
    reply_.results.resize(command_.tasks.size());
    for (const Lookup& lookup : command_.cache_lookups) RETURN_IF_ERROR(Classify(lookup));
    RETURN_IF_ERROR(EnqueueRequired());
    for (const Decision& decision : decisions_) {
      if (decision.status == LookupStatus::kMiss) Start(decision, reply_.results[decision.lookup->index].task);
    }
    for (const Decision& decision : decisions_) {
      Answer(decision);
      const NewTask& task = command_.tasks[decision.lookup->index];
      if (task.has_files && decision.status != LookupStatus::kMiss) files_.DiscardUploads(task.spec);
    }
    return std::move(reply_);
  }

 private:
  // Shared by the command's lookups of one key.
  struct KeyState {
    std::string_view name;
    records::CacheRecord record;
    TaskId pending;
    bool missed = false;

    bool in_use() const { return record.has_result() || !pending.empty() || missed; }
  };
  struct Decision {
    const Lookup* lookup;
    KeyState* key;
    LookupStatus status;
  };

  KeyState& Load(std::string_view queue_name, const std::string& name, bool is_explicit) {
    const auto [found, added] = keys_.try_emplace(std::pair(queue_name, name));
    KeyState& key = found->second;
    if (!added) return key;
    key.name = found->first.second;
    if (const QueueState* queue = context_.state.FindQueue(queue_name)) {
      key.record = (is_explicit ? entries_.FindExplicit(*queue, name) : entries_.Find(*queue, name))
                       .value_or(records::CacheRecord());
      key.pending = entries_.Joinable(key.record);
    }
    return key;
  }

  // The first type that uses an explicit key gets the key itself, and each other type a variant.
  KeyState& ChooseKey(const NewTask& task, const Lookup& lookup) {
    KeyState& own = Load(task.queue, lookup.key, lookup.is_explicit);
    if (own.in_use() ? own.record.scope() == ScopeOf(task) : !lookup.is_explicit) return own;
    KeyState& scoped = Load(task.queue, ScopedKey(lookup.key, task.type, task.group), lookup.is_explicit);
    if (!own.in_use() && !scoped.in_use()) return own;
    // In concatenated messages, the later field applies.
    v1::TaskSpec addition;
    addition.mutable_cache()->set_effective_key(std::string(scoped.name));
    rekeyed_specs_[lookup.index] = std::string(task.spec) + addition.SerializeAsString();
    return scoped;
  }

  Span AgeOf(const KeyState& key) const {
    return key.record.has_result() ? context_.now.wall - key.record.result().end_time() : kNever;
  }

  absl::Status Classify(const Lookup& lookup) {
    const NewTask& task = command_.tasks[lookup.index];
    KeyState& key = ChooseKey(task, lookup);
    if (!key.in_use()) key.record.set_scope(ScopeOf(task));
    if (key.record.scope() != ScopeOf(task)) {
      return InvalidField(command_.single ? "task.cache.key" : fmt::format("tasks[{}].cache.key", lookup.index),
                          "collides with the key of another type or group; choose a key without \"#vary-\"");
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
    auto signal = command_.signals.begin();
    for (const size_t index : indexes) {
      // Only uncached tasks have signals, and they come first and in order.
      if (signal != command_.signals.end() && signal->index == index) {
        part.signals.emplace_back(*signal++).index = part.tasks.size();
      }
      NewTask& task = part.tasks.emplace_back(command_.tasks[index]);
      if (const auto spec = rekeyed_specs_.find(index); spec != rekeyed_specs_.end()) task.spec = spec->second;
    }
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
      // These name the task by its index in the request.
      RETURN_IF_ERROR(enqueuer_.CheckDelays(command_.tasks, "tasks"));
      RETURN_IF_ERROR(enqueuer_.CheckCosts(command_.tasks, command_.single ? "" : "tasks"));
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
    entries_.Start(QueueOf(decision), decision.key->name, *decision.lookup, decision.key->record.scope(), task);
    decision.key->record.clear_joined();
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
    answer.key = key.name;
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
    if (joined && !key.record.joined()) entries_.Join(QueueOf(decision), key.name);
    context_.effects.needs_leadership = true;
    const Span max_age = lookup.ttl + lookup.stale_if_error;
    if (AgeOf(key) < max_age) answer.fallback_max_age = max_age;
    reply_.results[lookup.index] = {key.pending, /*duplicate=*/joined};
  }

  CoreContext& context_;
  files::TaskFiles& files_;
  Enqueuer& enqueuer_;
  Entries entries_;
  const EnqueueCommand& command_;
  std::map<std::pair<std::string_view, std::string>, KeyState> keys_;  // by queue and key
  std::map<size_t, std::string> rekeyed_specs_;                        // by the index of the task
  std::vector<Decision> decisions_;
  EnqueueReply reply_;
};

}  // namespace

absl::StatusOr<EnqueueReply> EnqueueWithLookups(CoreContext& context, Lifecycle& lifecycle, Enqueuer& enqueuer,
                                                const EnqueueCommand& command) {
  return CachedEnqueue(context, lifecycle, enqueuer, command).Run();
}

}  // namespace penstock::broker::result_cache
