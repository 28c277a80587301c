#ifndef PENSTOCK_BROKER_API_ADMIN_CLUSTER_DOOR_H_
#define PENSTOCK_BROKER_API_ADMIN_CLUSTER_DOOR_H_

#include <cstdint>
#include <functional>
#include <string>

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

  // Of the brokers that may lead the partition.
  enum class Version : uint8_t {
    kUnknown,    // this broker has not read the cluster's metadata
    kCurrent,    // no older broker can lead
    kOlder,      // an older broker leads
    kUndecided,  // an older broker led last, and the next leader may have either version
  };
  struct Leader {
    uint64_t cluster = 0;  // ClusterRecord::cluster; 0: not known
    std::string address;   // its port for brokers; empty: it is this broker, or none is known
    bool lives = false;    // it is not known to have stopped
    // Not OK: this broker's placement is not the cluster's, so it cannot tell where a call belongs.
    absl::Status misplaced;
    Version version = Version::kUnknown;
  };
  // The broker that etcd's record names.
  virtual Leader leader() const = 0;

  // This one is answered at once.
  virtual void Do(const v1::GetClusterRequest& request, Done done) = 0;
  virtual void Do(const v1::BeginClusterRequest& request, Done done) = 0;
  virtual void Do(const v1::HandOverClusterRequest& request, Done done) = 0;
  virtual void Do(const v1::DrainBrokerRequest& request, Done done) = 0;
  virtual void Do(const v1::ForgetBrokerRequest& request, Done done) = 0;
  virtual void Do(const v1::LowerCopiesRequest& request, Done done) = 0;
  // Checks this broker's replica, in any role.
  virtual void Do(const v1::CheckPartitionsRequest& request, Done done) = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_CLUSTER_DOOR_H_
