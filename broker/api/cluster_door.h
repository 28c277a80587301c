#ifndef PENSTOCK_BROKER_API_CLUSTER_DOOR_H_
#define PENSTOCK_BROKER_API_CLUSTER_DOOR_H_

#include <functional>

#include "absl/status/statusor.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker {

// Where the edge asks about the cluster; the server implements it (broker/server/cluster_keeper.h). Any thread; never
// blocks. Each `done` is called once, from a thread that must not be blocked, or at once. Requests are checked.
class ClusterDoor {
 public:
  // With the cluster as it is afterwards.
  using Done = std::function<void(const absl::StatusOr<v1::Cluster>&)>;

  virtual ~ClusterDoor() = default;
  // OK while this broker leads; otherwise NotLeader (common/status_details.h).
  virtual absl::Status Refusal() const = 0;

  virtual void Do(const v1::GetClusterRequest& request, Done done) = 0;
  virtual void Do(const v1::BeginClusterRequest& request, Done done) = 0;
  virtual void Do(const v1::HandOverClusterRequest& request, Done done) = 0;
  virtual void Do(const v1::ForgetBrokerRequest& request, Done done) = 0;
  virtual void Do(const v1::LowerCopiesRequest& request, Done done) = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_CLUSTER_DOOR_H_
