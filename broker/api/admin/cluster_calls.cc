#include "broker/api/admin/cluster_calls.h"

#include <vector>

#include "broker/api/admin/merge_status.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

constexpr size_t kBrokerNameMax = 256;
constexpr int kCopiesMax = 9;
// Epochs have 24 bits in a token (core/state/epochs.h).
constexpr int64_t kSeenEpochMax = 1 << 23;

template <class Request, class Response>
void AskCluster(Api& api, const Request& request, Response* response, Call& call) {
  if (api.cluster == nullptr) {
    return call.End(absl::FailedPreconditionError("this broker is standalone: its option cluster.etcd is not set"));
  }
  if (const absl::Status status = CheckClusterRequest(request); !status.ok()) return call.End(status);
  api.cluster->Do(request, [=, &call](const absl::StatusOr<v1::Cluster>& cluster) {
    if constexpr (requires { response->mutable_cluster(); }) {
      if (cluster.ok()) *response->mutable_cluster() = *cluster;
    } else if constexpr (requires { response->mutable_leader(); }) {
      if (cluster.ok()) response->set_leader(cluster->leader());
    }
    call.End(cluster.status());
  });
}

// They are needed when no commit counts, so the audit cannot have them. The broker's log does.
template <class Request, class Response>
Method OfCluster(bool changes, Right right, auto scope, auto route) {
  Method method = Unaudited(Unary<Request, Response>(changes, right, scope, route, AskCluster<Request, Response>));
  method.of_leader = false;
  return method;
}

bool WantsOwnView(const v1::GetClusterRequest& request) { return request.own_view(); }

}  // namespace

absl::Status CheckClusterRequest(const v1::GetClusterRequest&) { return absl::OkStatus(); }

absl::Status CheckClusterRequest(const v1::BeginClusterRequest& request) {
  RETURN_IF_ERROR(CheckNumber(FieldPath("kind"), request.kind(), 0, v1::BeginClusterRequest::Kind_MAX));
  return CheckNumber(FieldPath("seen_epoch"), static_cast<int64_t>(request.seen_epoch()), 0, kSeenEpochMax);
}

absl::Status CheckClusterRequest(const v1::HandOverClusterRequest& request) {
  return CheckSize(FieldPath("broker"), request.broker(), 0, kBrokerNameMax);
}

absl::Status CheckClusterRequest(const v1::ForgetBrokerRequest& request) {
  return CheckSize(FieldPath("broker"), request.broker(), 1, kBrokerNameMax);
}

absl::Status CheckClusterRequest(const v1::LowerCopiesRequest& request) {
  return CheckNumber(FieldPath("copies"), request.copies(), 1, kCopiesMax);
}

std::vector<Method> ClusterMethods() {
  return {
      OfCluster<v1::GetClusterRequest, v1::GetClusterResponse>(kAsks, Right::kRead, scope::AnyQueueUnfiltered(),
                                                               route::StatusFanOut<MergeCluster, WantsOwnView>()),
      OfCluster<v1::BeginClusterRequest, v1::BeginClusterResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                   route::LocalMember()),
      OfCluster<v1::HandOverClusterRequest, v1::HandOverClusterResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                         route::ByPartitionField()),
      OfCluster<v1::ForgetBrokerRequest, v1::ForgetBrokerResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                   route::FanOut<MergeEmpty>()),
      OfCluster<v1::LowerCopiesRequest, v1::LowerCopiesResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                 route::FanOut<MergeEmpty>()),
  };
}

}  // namespace penstock::broker
