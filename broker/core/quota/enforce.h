#ifndef PENSTOCK_BROKER_CORE_QUOTA_ENFORCE_H_
#define PENSTOCK_BROKER_CORE_QUOTA_ENFORCE_H_

// Rejects new work that exceeds a quota, and paces the tasks that accepted work adds. See README.md.

#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::quota {

// What one call adds to each quota.
class Request {
 public:
  // Adds a task for `queue`, which must outlive the request. The bytes do not count in the quotas of `source`, the
  // queue that the task leaves.
  void Add(const std::vector<Account*>& accounts, std::string_view queue, uint64_t spec_bytes,
           const QueueState* source = nullptr);
  // Both return ResourceExhausted, and charge nothing.
  absl::Status CheckBytes(CoreContext& context) const;
  absl::Status Check(CoreContext& context) const;
  // Counts a producer's stored tasks toward the enqueue rate.
  void Charge(CoreContext& context) const;

 private:
  struct Share {
    Account* account = nullptr;
    std::string_view queue;  // of the first task
    uint64_t tasks = 0;
    uint64_t bytes = 0;
  };

  absl::InlinedVector<Share, 2> shares_;
};

// Request::CheckBytes for a single item.
absl::Status CheckBytes(CoreContext& context, const QueueState& queue, uint64_t bytes,
                        const QueueState* source = nullptr);

// Counts a follow-up task or a child toward the enqueue rate.
void ChargeDerived(CoreContext& context, const QueueState& queue);

// Returns the quota that a fan-out must wait for before its next child, or null. `resuming`: it is waiting already.
const Quota* DelayFanOut(CoreContext& context, const QueueState& queue, bool has_unfinished_children, bool resuming);

// How long to pause a task type whose handlers add tasks to the queue; usually 0.
Span DelayHandlers(CoreContext& context, const QueueState& queue);

}  // namespace penstock::broker::quota

#endif  // PENSTOCK_BROKER_CORE_QUOTA_ENFORCE_H_
