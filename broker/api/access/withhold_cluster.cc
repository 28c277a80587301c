#include "broker/api/access/withhold_cluster.h"

#include <string>

#include "broker/api/access/withhold.h"
#include "common/protobuf_compat.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker {
namespace {

constexpr std::string_view kPartitionsOption = "cluster.partitions";

void FilterClusterView(const Grant& grant, v1::Cluster* cluster) {
  for (v1::Cluster& partition : *cluster->mutable_partitions()) FilterClusterView(grant, &partition);
  KeepItems(cluster->mutable_notices(), [](const std::string& line) { return !IsAccessNotice(line); });
  if (grant.Allows(Right::kRead, kAllQueues)) return;
  KeepItems(cluster->mutable_queues(), [&](const std::string& pattern) { return grant.Allows(Right::kRead, pattern); });
  KeepItems(cluster->mutable_differences(),
            [](const v1::SettingDifference& difference) { return difference.setting() != kPartitionsOption; });
  KeepItems(cluster->mutable_notices(), [](const std::string& line) { return !NamesQueues(line); });
  const int problems = cluster->problems_size();
  KeepItems(cluster->mutable_problems(), [](const std::string& line) { return !NamesQueues(line); });
  if (cluster->problems_size() == problems) return;
  cluster->add_problems(
      "the assignment of queues to partitions is inconsistent; the details require the read permission for all queues");
}

}  // namespace

bool IsAccessNotice(std::string_view line) {
  return line.contains(kDeniedCallsPhrase) || line.contains(kIssuerKeysPhrase);
}

bool NamesQueues(std::string_view line) { return line.contains(kMisplacedPhrase) || line.contains(kPartitionsOption); }

void WithholdCluster(const Pass* pass, google::protobuf::Message* response) {
  v1::Cluster* cluster = nullptr;
  if (auto* view = MessageAs<v1::GetClusterResponse>(response)) cluster = view->mutable_cluster();
  if (auto* status = MessageAs<v1::GetStatusResponse>(response); status != nullptr && status->broker().has_cluster()) {
    cluster = status->mutable_broker()->mutable_cluster();
  }
  if (cluster != nullptr && !Allows(pass, Right::kOperate, kAllQueues)) FilterClusterView(pass->grant, cluster);
}

}  // namespace penstock::broker
