#ifndef PENSTOCK_BROKER_CLUSTER_STEERING_H_
#define PENSTOCK_BROKER_CLUSTER_STEERING_H_

#include <functional>
#include <list>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "broker/cluster/cluster_view.h"
#include "broker/cluster/disk_space.h"
#include "broker/cluster/placement/change_check.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker {

// What operators ask of a member (proto/penstock/v1/cluster_service.proto). Each `done` is called once, when etcd's
// record shows the change or the request has failed. The member's thread.
class Steering {
 public:
  using Done = std::function<void(const absl::Status&)>;

  explicit Steering(MemberParts& parts) : parts_(parts) {}

  // `least_epoch`: that of the clock.
  void Begin(const v1::BeginClusterRequest& request, uint64_t least_epoch, Span now, Done done);
  void HandOver(const std::string& name, Span now, Done done);
  void Forget(const std::string& name, Span now, Done done);
  void LowerCopies(uint32_t copies, Span now, Done done);
  void Drain(const v1::DrainBrokerRequest& request, Span now, Done done);
  void CheckPartitions(const v1::CheckPartitionsRequest& request, Done done);

  // Starts a handover if this leader is drained or short of space, and a follower is better suited.
  void HandOverIfUnsuited(DiskLevel disk, Span now);
  // Of a follower (link.proto). `response` is valid until `done` is called.
  void ApproveDiscard(const wire::DiscardRequest& request, wire::DiscardResponse* response, Span now, Done done);

  // The engine should stop, for a handover.
  bool hands_over() const { return successor_.has_value(); }
  // Hands over if that is wanted, and otherwise claims a new term. REQUIRES: the replica leads and does not wait, and
  // no engine runs.
  void Resign(Span now);
  // The requests that have come to their end, and how.
  std::vector<std::function<void()>> TakeEnded(Span now);
  void FailAll(const absl::Status& status);

 private:
  struct Wait {
    std::function<bool()> is_over;
    Span until = 0;
    std::string otherwise;
    Done done;
  };

  // `before`: PlacementChange::before as text.
  void AwaitPlacementCheck(const Placement& after, const std::optional<std::string>& before, Done done);
  // The record of the cluster in which this broker's data was written, or else the one in etcd.
  const ClusterRecord& LastRecord() const;
  void StartHandOver(const BrokerCard& next, Span now, Done done);
  absl::Status CheckDrain(const v1::DrainBrokerRequest& request, Span now) const;
  absl::Status StartBegin(const v1::BeginClusterRequest& request, uint64_t least_epoch, Span now);
  absl::Status CheckAnew(const v1::BeginClusterRequest& request, Span now) const;
  // Whether this broker has every commit that the halted record knows to be acknowledged.
  absl::Status CheckRebuild() const;
  void Salvage(const v1::BeginClusterRequest& request, Span now, Done done);
  absl::Status CheckLeads(Span now) const;
  absl::StatusOr<BrokerId> FindBroker(const std::string& name) const;
  void Await(std::function<bool()> is_over, Span now, std::string otherwise, Done done);

  MemberParts& parts_;
  std::list<Wait> waits_;
  std::optional<BrokerId> successor_;
  Span successor_until_ = 0;
  Span next_automatic_handover_ = 0;
  PlacementChecker placement_checker_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_STEERING_H_
