#ifndef PENSTOCK_BROKER_CLUSTER_REOPEN_SCHEDULE_H_
#define PENSTOCK_BROKER_CLUSTER_REOPEN_SCHEDULE_H_

#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "broker/cluster/cluster_view.h"
#include "broker/cluster/steering.h"
#include "broker/cluster/wire.h"

namespace penstock::broker {

// Lets one replica at a time reopen its store for a forced compaction. The leader gives each follower a turn, and waits
// until it is in sync again. It then hands over, and gets its own turn from its successor. For the member's thread.
class ReopenSchedule {
 public:
  ReopenSchedule(const MemberParts& parts, Steering& steering) : parts_(parts), steering_(steering) {}

  // This broker needs a turn for the compaction. 0: it needs none.
  void Request(uint64_t compaction_id) { compaction_id_ = compaction_id; }
  bool requested() const { return compaction_id_ != 0; }
  void OnGrant() { granted_ = requested(); }

  // On the leader. Returns the reply if it is the follower's turn.
  std::optional<wire::FromLeader> OnReport(const wire::FromFollower::Report& report, Span now);
  // Aborted: the store is to be reopened now.
  absl::Status Tend(Span now);

 private:
  // Whether this broker leads, and no follower may be reopening its store.
  bool CanStartTurn(Span now) const;
  bool HasCompactingFollower(Span now) const;

  const MemberParts& parts_;
  Steering& steering_;
  uint64_t compaction_id_ = 0;
  bool granted_ = false;

  // On the leader.
  uint64_t epoch_ = 0;
  Span epoch_start_ = 0;
  BrokerId turn_;
  Span turn_deadline_ = 0;
  Span next_handover_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_REOPEN_SCHEDULE_H_
