#ifndef PENSTOCK_BROKER_CORE_ERASURE_RELATIONS_H_
#define PENSTOCK_BROKER_CORE_ERASURE_RELATIONS_H_

// Relations lead from a task, their owner, to its children, its events and its cache entry.

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/core/state/core_context.h"
#include "penstock/internal/v1/erasure.pb.h"

namespace penstock::broker {
class Lifecycle;
}  // namespace penstock::broker

namespace penstock::broker::erasure {

struct Relation {
  std::string key;
  records::RelationRecord record;

  std::vector<TaskId> Tasks() const;
};

// `queue` and `parent` are those of the owner.
void Relate(CoreContext& context, TaskId owner, QueueId queue, TaskId parent, TaskId related);
// Stores what Relate has collected.
void FlushRelations(CoreContext& context);
void RelateCacheEntry(CoreContext& context, TaskId owner, QueueId queue, const std::string& store_key);
// For a task that a move replaces with `copy` in `queue`.
absl::Status CopyRelations(CoreContext& context, TaskId owner, TaskId copy, QueueId queue);

// The owner's first relation with a key greater than `after`.
absl::StatusOr<std::optional<Relation>> NextRelation(const CoreContext& context, TaskId owner,
                                                     const std::string& after);

// A time after which the task may be gone; nullopt: it is gone. For a task in the history, this is when the last one of
// its block expires, which saves reading the history. For an unfinished task, it is `recheck`.
absl::StatusOr<std::optional<Time>> RetainedUntil(CoreContext& context, Lifecycle& lifecycle, TaskId id, Time recheck);

// Deletes the relation, or puts it on a later expiry list if a deletion can still reach it.
void ExpireRelation(CoreContext& context, Lifecycle& lifecycle, const std::string& key);

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_RELATIONS_H_
