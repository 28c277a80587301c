#ifndef PENSTOCK_BROKER_API_FINDINGS_VERDICT_H_
#define PENSTOCK_BROKER_API_FINDINGS_VERDICT_H_

#include <vector>

#include "absl/container/flat_hash_set.h"
#include "broker/api/api.h"
#include "broker/api/findings/findings.h"

namespace penstock::broker::findings {

struct Verdict {
  std::vector<v1::Finding> findings;  // problems first
  absl::flat_hash_set<QueueId> queues_with_problems;
};

// Applies all rules to one partition. Without `status`, as on a follower, only those about the broker itself apply.
Verdict Judge(const Api& api, const StatusReply* status, const Pass* pass);

// A throttle belongs to all of its queues together.
bool MayReadThrottle(const ThrottleLoad& throttle, const Pass* pass);

}  // namespace penstock::broker::findings

#endif  // PENSTOCK_BROKER_API_FINDINGS_VERDICT_H_
