#ifndef PENSTOCK_BROKER_MODEL_TENANCY_H_
#define PENSTOCK_BROKER_MODEL_TENANCY_H_

// How the teams of an access file share the broker's limits (docs/operations/access.md).

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace penstock::broker {

// Maps a queue to its tenant (AccessPolicy::TenantOf). Null: the broker has no access file.
using TenantOf = std::function<std::string(std::string_view queue)>;

// Whether a tenant that uses `own` of `total` may add more. This is the dynamic threshold of shared switch buffers
// (Choudhury and Hahne): a tenant may use as much as is still free of twice the limit. So one tenant alone gets the
// limit, the next one half of it, and so on.
inline bool IsWithinShare(uint64_t limit, uint64_t total, uint64_t own, uint64_t added = 1) {
  return own + total + 2 * added <= 2 * limit + 1;
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_TENANCY_H_
