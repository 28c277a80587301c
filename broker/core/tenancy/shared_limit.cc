#include "broker/core/tenancy/shared_limit.h"

namespace penstock::broker::tenancy {

bool SharedLimit::Admits(std::string_view queue, uint64_t total, uint64_t added, absl::FunctionRef<void(Count)> usage) {
  // A producer that keeps retrying must not make the engine count thousands of queues each time.
  constexpr size_t kCheapItems = 100;
  constexpr Span kRecountInterval = 100 * kMilli;

  if (total + added <= limit_) return true;
  if (!context_.options.isolates_queues()) return false;
  const TenantOf& tenant_of = context_.options.tenant_of;
  if (context_.now.wall >= recount_at_) {
    used_.clear();
    size_t items = 0;
    usage([&](std::string_view user, uint64_t used) {
      used_[tenant_of(user)] += used;
      ++items;
    });
    recount_at_ = items <= kCheapItems ? 0 : context_.now.wall + kRecountInterval;
  }
  uint64_t& own = used_[tenant_of(queue)];
  if (!IsWithinShare(limit_, total, own, added)) return false;
  own += added;
  return true;
}

}  // namespace penstock::broker::tenancy
