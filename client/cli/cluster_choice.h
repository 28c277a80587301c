#ifndef PENSTOCK_CLIENT_CLI_CLUSTER_CHOICE_H_
#define PENSTOCK_CLIENT_CLI_CLUSTER_CHOICE_H_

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

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_CLUSTER_CHOICE_H_
