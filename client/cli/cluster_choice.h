#ifndef PENSTOCK_CLIENT_CLI_CLUSTER_CHOICE_H_
#define PENSTOCK_CLIENT_CLI_CLUSTER_CHOICE_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::cli {

// What a broker has said of itself.
struct ClusterAnswer {
  std::string endpoint;
  v1::Cluster cluster;
};

// The broker whose data a cluster is begun from. FailedPrecondition says why there is none, and what to do.
// REQUIRES: there is an answer.
absl::StatusOr<const ClusterAnswer*> ChooseBeginner(const std::vector<ClusterAnswer>& answers,
                                                    const v1::BeginClusterRequest& request);

// One partition that is to be begun.
struct Beginning {
  ClusterAnswer beginner;
  v1::BeginClusterRequest request;
};

// What begins a cluster, in this order. Partitions that are not in need of it are left out, unless that would be all:
// so a command that was cut short can be repeated, and one partition can be begun anew beside the others. `only`:
// the partition that the operator has named. `from`: the broker that the operator has named, if any.
absl::StatusOr<std::vector<Beginning>> PlanBeginning(const std::vector<ClusterAnswer>& answers,
                                                     const v1::BeginClusterRequest& request, std::optional<int> only,
                                                     const std::string& from = "");

// Whether etcd has valid metadata for every partition, or for `only`: one broker confirms it and none contradicts it.
bool IsBootstrapped(const std::vector<ClusterAnswer>& answers, std::optional<int> only);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_CLUSTER_CHOICE_H_
