#ifndef PENSTOCK_CLIENT_CLI_CLUSTER_TEXT_H_
#define PENSTOCK_CLIENT_CLI_CLUSTER_TEXT_H_

#include <string>

#include "absl/time/time.h"
#include "client/cli/table.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::cli {

// "tasks: b leads since 3d (epoch 391,204), 2 of 2 copies, etcd p99 6ms".
std::string ClusterLine(const v1::Cluster& cluster, absl::Time now);
// A row for each broker.
std::string ClusterTable(const v1::Cluster& cluster, const TableOptions& options);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_CLUSTER_TEXT_H_
