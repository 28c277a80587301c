#ifndef PENSTOCK_BROKER_CORE_RESULT_CACHE_KEY_WARNINGS_H_
#define PENSTOCK_BROKER_CORE_RESULT_CACHE_KEY_WARNINGS_H_

// Warnings about keys that cover too few or too many headers. `vary` answers both.

#include <string_view>

#include "broker/core/result_cache/entries.h"

namespace penstock::broker::result_cache {

// After a lookup that got the task or the result in `record`.
void WarnIfKeyIsShared(CoreContext& context, QueueState& queue, std::string_view type, const Lookup& lookup,
                       const records::CacheRecord& record);
// After a miss has been stored and counted.
void WarnIfHeadersDefeatCache(CoreContext& context, Entries& entries, QueueState& queue, std::string_view type,
                              const Lookup& lookup);

}  // namespace penstock::broker::result_cache

#endif  // PENSTOCK_BROKER_CORE_RESULT_CACHE_KEY_WARNINGS_H_
