#ifndef PENSTOCK_BROKER_CORE_LOOKUP_KEY_QUERIES_H_
#define PENSTOCK_BROKER_CORE_LOOKUP_KEY_QUERIES_H_

#include <optional>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/core/answers/queries.h"
#include "broker/core/command.h"
#include "broker/core/flows/env.h"

namespace penstock::broker::lookup {

absl::StatusOr<ResolveKeyReply> ResolveKey(flows::Env& env, const ResolveKeyCommand& command);

// Visits the unique keys that match, whether or not they are held, until `visit` returns false. A key whose scope is
// unknown matches every filter. REQUIRES: `visit` writes nothing.
struct StoredKey {
  std::string name;
  records::UniqueRecord record;
  std::optional<KeyScope> scope;
};
absl::Status VisitKeys(flows::Env& env, QueueId queue, std::string_view unique_key, const ScopeFilter& filter,
                       absl::FunctionRef<bool(const StoredKey&)> visit);

// The task that holds the key; empty: none. FailedPrecondition: several unfinished tasks hold it.
absl::StatusOr<TaskId> FindSoleHolder(flows::Env& env, const QueueState& queue, std::string_view unique_key,
                                      const ScopeFilter& filter);

// The records of the tasks are in the store once the batch is committed.
absl::StatusOr<ListByKeyReply> ListByKey(CoreContext& context, Queries& queries, const ListByKeyCommand& command);

struct Succession {
  TaskId holder;
  TaskId successor = {};  // empty: none
};
// The two unfinished tasks with one unique key, of which `task` is one. Otherwise only `task`, as the holder.
Succession SuccessionOf(Lifecycle& lifecycle, const Lifecycle::StoredTask& task);

}  // namespace penstock::broker::lookup

#endif  // PENSTOCK_BROKER_CORE_LOOKUP_KEY_QUERIES_H_
