#ifndef PENSTOCK_BROKER_MODEL_QUOTA_H_
#define PENSTOCK_BROKER_MODEL_QUOTA_H_

// What the core is told about quotas, and what it reports. See broker/core/quota/README.md.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "common/access/quota.h"

namespace penstock::broker::quota {

struct PartitionUsage {
  uint64_t stored_bytes = 0;
  uint64_t enqueued = 0;  // only its increases count
};

struct Inputs {
  std::vector<Quota> quotas;
  // By quota name and partition. A core ignores the entry of its own partition.
  std::map<std::string, std::map<uint32_t, PartitionUsage>> usage = {};
};

// A quota's usage in one partition; see penstock.v1.Quota.
struct View {
  Quota quota;
  uint64_t stored_bytes = 0;
  uint64_t enqueued_total = 0;
  uint64_t rejected_total = 0;
  double enqueue_rate = 0;
  bool exceeded = false;
  bool storage_exceeded = false;
};

}  // namespace penstock::broker::quota

#endif  // PENSTOCK_BROKER_MODEL_QUOTA_H_
