#ifndef PENSTOCK_BROKER_API_STATS_RESERVE_H_
#define PENSTOCK_BROKER_API_STATS_RESERVE_H_

#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "broker/model/tenancy.h"

namespace penstock::broker::stats {

// Admits entries up to a limit, and beyond it those of teams that are within their share (IsWithinShare). It caches the
// teams' counts, so use it for one sample only.
class Reserve {
 public:
  using Count = absl::FunctionRef<void(std::string_view queue, size_t entries)>;

  Reserve(size_t limit, const TenantOf& tenant_of) : limit_(limit), tenant_of_(tenant_of) {}

  // Whether `queue` may add an entry to `total`. `usage` reports what makes up the total.
  bool Admits(std::string_view queue, size_t total, absl::FunctionRef<void(Count)> usage) {
    if (total < limit_) return true;
    if (tenant_of_ == nullptr) return false;
    if (used_.empty()) usage([this](std::string_view user, size_t entries) { used_[tenant_of_(user)] += entries; });
    size_t& own = used_[tenant_of_(queue)];
    if (!IsWithinShare(limit_, total, own)) return false;
    ++own;
    return true;
  }

  bool has_teams() const { return tenant_of_ != nullptr; }
  // The pattern of the queue's team.
  std::string Tenant(std::string_view queue) const { return tenant_of_ == nullptr ? "*" : tenant_of_(queue); }

 private:
  const size_t limit_;
  const TenantOf& tenant_of_;
  std::map<std::string, size_t> used_;
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_API_STATS_RESERVE_H_
