#ifndef PENSTOCK_CLIENT_CLI_CLUSTER_RESUME_H_
#define PENSTOCK_CLIENT_CLI_CLUSTER_RESUME_H_

// The checks that precede starting a cluster from restored data.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/cli/cluster_choice.h"
#include "client/cli/context.h"

namespace penstock::cli {

// Whether every broker has read the metadata of every partition from etcd.
bool HaveReadEtcd(const std::vector<ClusterAnswer>& answers);
bool AllPartitionsLed(const std::vector<ClusterAnswer>& answers);

// Plans the partitions that cannot elect a leader. Without `accept_loss`, it fails if one of them was not restored, or
// if a broker has better data or a better backup.
absl::StatusOr<std::vector<Beginning>> PlanResume(CommandContext& context, const std::vector<ClusterAnswer>& answers,
                                                  bool accept_loss);

// For `cluster begin`: reports better backups, and fails instead of starting a partition empty that has one.
absl::Status CheckBackupsBeforeBegin(CommandContext& context, const std::vector<ClusterAnswer>& answers,
                                     const std::vector<Beginning>& plan);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_CLUSTER_RESUME_H_
