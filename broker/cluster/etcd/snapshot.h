#ifndef PENSTOCK_BROKER_CLUSTER_ETCD_SNAPSHOT_H_
#define PENSTOCK_BROKER_CLUSTER_ETCD_SNAPSHOT_H_

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "penstock/internal/v1/etcd.pb.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker::etcd {

// The result of probing one address of cluster.etcd.
struct Probe {
  std::string address;
  absl::Status read;                        // of a linearizable read, which needs a quorum
  internal::etcd::ResponseHeader identity;  // from the last response, which may be an earlier probe's
  internal::etcd::StatusResponse status;    // empty: no response, or not permitted
};

struct MemberState {
  enum class Kind : uint8_t {
    kConfigured,    // a member with an address in cluster.etcd
    kUnconfigured,  // a member without one
    kUnstarted,     // added to etcd, but never started
    kUnidentified,  // an address of cluster.etcd that belongs to no known member
    kForeign,       // an address of cluster.etcd at which another etcd cluster responds
  };
  Kind kind = Kind::kUnidentified;
  v1::EtcdMember info;
  absl::Status error;
  std::string host;          // of its peer address
  uint64_t quota_bytes = 0;  // 0: not reported

  bool is_member() const { return kind != Kind::kUnidentified && kind != Kind::kForeign; }
};

// etcd as one broker sees it.
struct Snapshot {
  std::vector<MemberState> members;  // empty: not probed yet
  std::set<std::string> alarms;
  absl::Status list_error;  // why a healthy member did not list members or alarms
};

// Matches the probed addresses with etcd's own list of members.
Snapshot MakeSnapshot(const std::vector<Probe>& probes, const internal::etcd::MemberListResponse& list,
                      const internal::etcd::AlarmResponse& alarms);

}  // namespace penstock::broker::etcd

#endif  // PENSTOCK_BROKER_CLUSTER_ETCD_SNAPSHOT_H_
