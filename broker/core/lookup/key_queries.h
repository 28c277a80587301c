#ifndef PENSTOCK_BROKER_CORE_LOOKUP_KEY_QUERIES_H_
#define PENSTOCK_BROKER_CORE_LOOKUP_KEY_QUERIES_H_

#include <string>

#include "absl/status/statusor.h"
#include "broker/core/answers/queries.h"
#include "broker/core/command.h"
#include "broker/core/flows/env.h"

namespace penstock::broker::lookup {

absl::StatusOr<ResolveKeyReply> ResolveKey(flows::Env& env, const ResolveKeyCommand& command);

// The records of the tasks are in the store once the batch is committed.
absl::StatusOr<ListByKeyReply> ListByKey(CoreContext& context, Queries& queries, const ListByKeyCommand& command);

// For a task that is about to be cancelled. Empty unless a successor waits for its unique key.
std::string WarnOfSuccessor(Lifecycle& lifecycle, const Lifecycle::StoredTask& task);

}  // namespace penstock::broker::lookup

#endif  // PENSTOCK_BROKER_CORE_LOOKUP_KEY_QUERIES_H_
