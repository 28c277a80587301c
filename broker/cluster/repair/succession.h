#ifndef PENSTOCK_BROKER_CLUSTER_REPAIR_SUCCESSION_H_
#define PENSTOCK_BROKER_CLUSTER_REPAIR_SUCCESSION_H_

#include <cstdint>

#include "broker/cluster/repair/integrity.h"
#include "broker/cluster/replica.h"

namespace penstock::broker::repair {

// What the broker that holds the term does with it. A corrupt broker holds it without serving, because its log may have
// commits that the intact replicas still need.
struct TermPlan {
  enum class Action : uint8_t {
    kServe,
    kWait,       // for a better replica to return, or for `successor` to catch up
    kHandOver,   // to `successor`
    kReplayLog,  // no replica is intact, but the log has every commit: rebuild the store from it
  };
  Action action = Action::kWait;
  Skipping skipping = Skipping::kNever;  // of kServe
  BrokerId successor = {};

  bool serves() const { return action == Action::kServe; }
};

// kWait if the replica does not lead.
TermPlan PlanTerm(const Replica& replica, const Integrity& integrity, Span now);

}  // namespace penstock::broker::repair

#endif  // PENSTOCK_BROKER_CLUSTER_REPAIR_SUCCESSION_H_
