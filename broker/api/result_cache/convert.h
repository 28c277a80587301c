#ifndef PENSTOCK_BROKER_API_RESULT_CACHE_CONVERT_H_
#define PENSTOCK_BROKER_API_RESULT_CACHE_CONVERT_H_

// Validates the result cache's requests, and converts them and their replies.

#include "absl/status/statusor.h"
#include "broker/api/tasks/convert.h"
#include "broker/core/result_cache/commands.h"

namespace penstock::broker::result_cache {

// Adds a lookup for each spec that has a cache policy, and sets the effective key in its task. `sized` was converted
// from `specs`, and `field` names the list or the only task.
absl::Status AddLookups(const FieldPath& field, bool is_list, const v1::TaskSpec* const* specs, const ApiLimits& limits,
                        Sized<EnqueueCommand>* sized);

void ShowCachedResult(const CachedResult& cached, v1::CachedResult* out);
void ShowLookup(const LookupReply& lookup, v1::CacheLookup* out);

}  // namespace penstock::broker::result_cache

namespace penstock::broker {

// AskCore finds these by argument-dependent lookup.
absl::StatusOr<result_cache::GetCommand> ToCommand(const v1::GetCachedResultRequest& request, const ApiLimits& limits);
absl::StatusOr<result_cache::InvalidateCommand> ToCommand(const v1::InvalidateCacheRequest& request,
                                                          const ApiLimits& limits);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_RESULT_CACHE_CONVERT_H_
