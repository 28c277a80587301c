#ifndef PENSTOCK_BROKER_API_ADMIN_CLUSTER_CALLS_H_
#define PENSTOCK_BROKER_API_ADMIN_CLUSTER_CALLS_H_

// What ClusterService is asked, checked.

#include "absl/status/status.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker {

absl::Status CheckClusterRequest(const v1::GetClusterRequest& request);
absl::Status CheckClusterRequest(const v1::BeginClusterRequest& request);
absl::Status CheckClusterRequest(const v1::HandOverClusterRequest& request);
absl::Status CheckClusterRequest(const v1::DrainBrokerRequest& request);
absl::Status CheckClusterRequest(const v1::DeleteMisplacedQueueRequest& request);
absl::Status CheckClusterRequest(const v1::ForgetBrokerRequest& request);
absl::Status CheckClusterRequest(const v1::LowerCopiesRequest& request);
absl::Status CheckClusterRequest(const v1::CheckPartitionsRequest& request);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_CLUSTER_CALLS_H_
