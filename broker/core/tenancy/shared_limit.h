#ifndef PENSTOCK_BROKER_CORE_TENANCY_SHARED_LIMIT_H_
#define PENSTOCK_BROKER_CORE_TENANCY_SHARED_LIMIT_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::tenancy {

// A throttle or a worker counts against its first queue.
inline std::string_view FirstQueue(const std::vector<std::string>& queues) {
  return queues.empty() ? std::string_view() : queues.front();
}

// One of the broker's limits. With an access file, a tenant that reaches it leaves a share to the others
// (IsWithinShare).
class SharedLimit {
 public:
  using Count = absl::FunctionRef<void(std::string_view queue, uint64_t used)>;

  SharedLimit(const CoreContext& context, uint64_t limit) : context_(context), limit_(limit) {}

  // Whether `queue` may add to `total`. `usage` reports what makes up the total; it is called only beyond the limit.
  bool Admits(std::string_view queue, uint64_t total, uint64_t added, absl::FunctionRef<void(Count)> usage);

 private:
  const CoreContext& context_;
  const uint64_t limit_;
  std::map<std::string, uint64_t> used_;  // by tenant
  Time recount_at_ = 0;
};

}  // namespace penstock::broker::tenancy

#endif  // PENSTOCK_BROKER_CORE_TENANCY_SHARED_LIMIT_H_
