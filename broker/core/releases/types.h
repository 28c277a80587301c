#ifndef PENSTOCK_BROKER_CORE_RELEASES_TYPES_H_
#define PENSTOCK_BROKER_CORE_RELEASES_TYPES_H_

// Creating the types of pinned tasks, and reusing those of past releases.

#include <set>
#include <string_view>

#include "broker/core/state/core_context.h"

namespace penstock::broker::releases {

using Names = std::set<std::string_view>;

// The type with the name and the user's labels of `type`, pinned to `release`. Creates it if necessary.
TypeId PinnedType(CoreContext& context, TypeId type, std::string_view release);

// Gives `release` the types with these names that it lacks, from releases that have no unfinished task and are not in
// `subscribed`. REQUIRES: no subscription of `release` handles one of the names.
void ReuseTypes(CoreContext& context, std::string_view release, const Names& names, const Names& subscribed);

}  // namespace penstock::broker::releases

#endif  // PENSTOCK_BROKER_CORE_RELEASES_TYPES_H_
