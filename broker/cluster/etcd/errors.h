#ifndef PENSTOCK_BROKER_CLUSTER_ETCD_ERRORS_H_
#define PENSTOCK_BROKER_CLUSTER_ETCD_ERRORS_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "broker/cluster/cluster_options.h"
#include "grpcpp/support/status.h"

namespace penstock::broker::etcd {

// Gives etcd's errors the same codes in all of its versions:
//   Unauthenticated    the token or password is missing or invalid
//   PermissionDenied   the user's roles do not allow the request
//   ResourceExhausted  alarm NOSPACE
//   DataLoss           alarm CORRUPT
absl::Status Classify(const grpc::Status& status);

// The cause and the remedy, if `status` has one of the codes above, or AlreadyExists for a key with foreign content;
// otherwise empty.
std::string ExplainRejection(const absl::Status& status, const ClusterOptions& options);
std::string ExplainAlarm(std::string_view alarm);

}  // namespace penstock::broker::etcd

#endif  // PENSTOCK_BROKER_CLUSTER_ETCD_ERRORS_H_
