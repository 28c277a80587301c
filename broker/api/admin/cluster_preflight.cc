#include "broker/api/admin/cluster_preflight.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_join.h"
#include "broker/api/own_call.h"
#include "broker/api/router.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

bool HasPartitions(const Api& api) { return api.router != nullptr && api.router->placement().divided(); }

absl::Status CheckForgettable(const v1::Cluster& partition, const std::string& name) {
  if (!partition.has_lead_time()) return NotLeader("the partition has no leader", "");
  const auto broker = std::find_if(partition.brokers().begin(), partition.brokers().end(),
                                   [&](const v1::ClusterBroker& one) { return one.name() == name; });
  if (broker == partition.brokers().end()) return absl::OkStatus();
  if (broker->role() != v1::ClusterBroker::ROLE_AWAY) {
    return absl::FailedPreconditionError(fmt::format("broker {} is still running; stop it first", name));
  }
  const auto is_replica = [](const v1::ClusterBroker& one) {
    return one.role() == v1::ClusterBroker::ROLE_LEADS || one.role() == v1::ClusterBroker::ROLE_FOLLOWS;
  };
  const auto remaining =
      static_cast<uint32_t>(std::count_if(partition.brokers().begin(), partition.brokers().end(), is_replica));
  if (remaining >= partition.copies()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("without broker {}, too few brokers remain for {} replicas. Start another, or first run: penstock "
                  "cluster copies {}",
                  name, partition.copies(), remaining));
}

// Checks this broker's replica of each partition from `first` on that still has other patterns.
void CheckReplicas(Router& router, uint8_t first, const PreflightDone& done) {
  const Placement& placement = router.placement();
  while (first < placement.partitions() && router.api(first).cluster->leader().misplaced.ok()) ++first;
  if (first == placement.partitions()) return done(absl::OkStatus());
  v1::CheckPartitionsRequest request;
  for (size_t partition = 1; partition < placement.partitions(); ++partition) {
    request.add_partitions(absl::StrJoin(placement.patterns(static_cast<uint8_t>(partition)), " "));
  }
  router.api(first).cluster->Do(request, [&router, first, done](const absl::StatusOr<v1::Cluster>& checked) {
    checked.ok() ? CheckReplicas(router, static_cast<uint8_t>(first + 1), done) : done(checked.status());
  });
}

}  // namespace

void Preflight(Api& api, const v1::BeginClusterRequest&, const Call&, const PreflightDone& done) {
  HasPartitions(api) ? CheckReplicas(*api.router, 0, done) : done(absl::OkStatus());
}

void Preflight(Api& api, const v1::ForgetBrokerRequest& request, const Call& call, const PreflightDone& done) {
  if (!HasPartitions(api)) return done(absl::OkStatus());
  const auto response = std::make_shared<v1::GetClusterResponse>();
  const auto check = [response, name = request.broker(), done](absl::Status status) {
    for (int partition = 0; partition < response->cluster().partitions_size(); ++partition) {
      status.Update(Annotate(CheckForgettable(response->cluster().partitions(partition), name),
                             fmt::format("rejected because of partition {}", partition)));
    }
    done(status);
  };
  const Caller caller = call.caller();
  const v1::GetClusterRequest& get = v1::GetClusterRequest::default_instance();
  api.router->Run(
      MethodFor(get), get, response.get(),
      *new OwnCall({.address = caller.address, .via = caller.via, .vouched = true}, call.Patience(), check));
}

}  // namespace penstock::broker
