#ifndef PENSTOCK_BROKER_CORE_QUOTA_ACCOUNT_H_
#define PENSTOCK_BROKER_CORE_QUOTA_ACCOUNT_H_

#include <algorithm>
#include <cstdint>

#include "broker/model/types.h"
#include "common/access/quota.h"

namespace penstock::broker::quota {

// A quota's state in one partition. None of it is stored.
struct Account {
  Quota quota;
  int64_t local_bytes = 0;
  uint64_t remote_bytes = 0;
  uint64_t lowest_bytes = UINT64_MAX;  // the lowest stored() since the quota was set, but at least its limit

  // Token buckets, which are negative while in debt. All tasks take from the first, and the tasks that handlers and
  // workflows add also take from the second.
  double tokens = 0;
  double derived_tokens = 0;
  double overflow = 0;  // tokens that the first bucket had no room for since the last report of other partitions
  Time refill_time = 0;
  uint64_t remote_enqueued = 0;

  uint64_t enqueued_total = 0;
  uint64_t rejected_total = 0;
  double recent_tasks = 0;  // decays exponentially
  Time rate_exceeded_until = 0;
  Time storage_exceeded_until = 0;

  uint64_t stored() const { return static_cast<uint64_t>(std::max<int64_t>(local_bytes, 0)) + remote_bytes; }
  double burst() const { return std::max(quota.enqueue_rate, 1.0); }
};

}  // namespace penstock::broker::quota

#endif  // PENSTOCK_BROKER_CORE_QUOTA_ACCOUNT_H_
