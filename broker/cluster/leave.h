#ifndef PENSTOCK_BROKER_CLUSTER_LEAVE_H_
#define PENSTOCK_BROKER_CLUSTER_LEAVE_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "broker/cluster/cluster_options.h"
#include "broker/model/types.h"

namespace penstock::broker {

struct LeaveRequest {
  std::string data_dir;
  ClusterOptions cluster;
  Time numbers_begin = 0;  // see CoreOptions
  uint64_t keep_logs_seconds = 0;
  bool ignore_etcd = false;  // neither check nor end the cluster
  bool accept_loss = false;  // leave although the store is corrupt or lacks commits
};

// Marks the cluster as ended in etcd, and makes the data directory of a stopped broker standalone, with all commits of
// its log. Returns the sequence of the last. Can be repeated after an interruption. FailedPrecondition says why the
// broker must not leave; Unavailable: etcd does not answer.
absl::StatusOr<uint64_t> LeaveCluster(const LeaveRequest& request);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_LEAVE_H_
