#ifndef PENSTOCK_BROKER_ROUTING_MERGING_H_
#define PENSTOCK_BROKER_ROUTING_MERGING_H_

#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "google/protobuf/message.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker {

// What one partition has answered.
struct PartAnswer {
  absl::Status status;
  std::shared_ptr<google::protobuf::Message> response;  // if that is OK
  // Of a status, and of a question about the cluster: the partition as this broker sees it, for when its leader is
  // away.
  v1::Cluster own_view = {};
};

// Makes `response` of what all partitions, by their numbers, have answered to `request`. A status tells of those that
// have answered and names the others; all else fails if one partition is missing.
absl::Status Merge(const google::protobuf::Message& request, std::vector<PartAnswer> answers, const ApiLimits& limits,
                   google::protobuf::Message* response);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ROUTING_MERGING_H_
