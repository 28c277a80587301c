#ifndef PENSTOCK_CLIENT_CLI_CLUSTER_TEXT_H_
#define PENSTOCK_CLIENT_CLI_CLUSTER_TEXT_H_

#include <string>

#include "absl/time/time.h"
#include "client/cli/table.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::cli {

// "tasks: b leads since 3d (epoch 391,204), 2 of 2 copies, etcd p99 6ms"; or "tasks: 3 partitions, ...".
std::string ClusterLine(const v1::Cluster& cluster, absl::Time now);
// A row for each broker; with partitions, for each broker of each.
std::string ClusterTable(const v1::Cluster& cluster, const TableOptions& options);
std::string ClusterNotices(const v1::Cluster& cluster, const TableOptions& options);
// The output of `penstock cluster status`.
std::string ClusterReport(const v1::Cluster& cluster, absl::Time now, const TableOptions& options);

// Some broker leads, as far as the one that tells can see.
bool IsLed(const v1::Cluster& partition);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_CLUSTER_TEXT_H_
