#ifndef PENSTOCK_BROKER_API_ADMIN_MERGE_STATUS_H_
#define PENSTOCK_BROKER_API_ADMIN_MERGE_STATUS_H_

// Merge functions of the status methods.

#include "broker/api/merge.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker {

// These two report the partitions that responded, and list the others as problems.
absl::Status MergeStatus(const v1::GetStatusRequest& request, const PartAnswers& answers, const ApiLimits& limits,
                         v1::GetStatusResponse* out);
absl::Status MergeCluster(const v1::GetClusterRequest& request, const PartAnswers& answers, const ApiLimits& limits,
                          v1::GetClusterResponse* out);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_MERGE_STATUS_H_
