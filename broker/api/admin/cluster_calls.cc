#include "broker/api/admin/cluster_calls.h"

#include <algorithm>
#include <string>
#include <vector>

#include "broker/api/admin/cluster_preflight.h"
#include "broker/api/admin/merge_status.h"
#include "broker/api/calls.h"
#include "broker/api/erasure/delete_calls.h"
#include "broker/api/fields.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr size_t kBrokerNameMax = 256;
constexpr size_t kPatternBytesMax = 1'000;
constexpr int kDrainedBrokersMax = 64;
constexpr int kCopiesMax = 9;
// Epochs have 24 bits in a token (core/state/epochs.h).
constexpr int64_t kSeenEpochMax = 1 << 23;

template <class Request, class Response>
void AskMember(Api& api, const Request& request, Response* response, Call& call) {
  api.cluster->Do(request, [=, &call](const absl::StatusOr<v1::Cluster>& cluster) {
    if constexpr (requires { response->mutable_cluster(); }) {
      if (cluster.ok()) *response->mutable_cluster() = *cluster;
    } else if constexpr (requires { response->mutable_leader(); }) {
      if (cluster.ok()) response->set_leader(cluster->leader());
    }
    call.End(cluster.status());
  });
}

template <class Request, class Response>
void AskCluster(Api& api, const Request& request, Response* response, Call& call) {
  if (api.cluster == nullptr) {
    return call.End(absl::FailedPreconditionError("this broker is standalone: cluster.etcd is not set"));
  }
  if (const absl::Status status = CheckClusterRequest(request); !status.ok()) return call.End(status);
  if constexpr (requires { Preflight(api, request, call, PreflightDone()); }) {
    Preflight(api, request, call, [&api, &request, response, &call](const absl::Status& status) {
      status.ok() ? AskMember(api, request, response, call) : call.End(status);
    });
  } else {
    AskMember(api, request, response, call);
  }
}

// A partition rejects fewer copies only if it does not need them. That is no failure if another partition does.
absl::Status MergeLowerCopies(const v1::LowerCopiesRequest& request, const PartAnswers& answers,
                              const ApiLimits& limits, v1::LowerCopiesResponse* response) {
  const bool lowered =
      std::any_of(answers.begin(), answers.end(), [](const PartAnswer& one) { return one.status.ok(); });
  PartAnswers needed = answers;
  for (PartAnswer& answer : needed) {
    if (lowered && absl::IsFailedPrecondition(answer.status)) answer.status = absl::NotFoundError("nothing to lower");
  }
  return MergeEmpty(request, needed, limits, response);
}

absl::Status MergeChecks(const v1::CheckPartitionsRequest&, const PartAnswers& answers, const ApiLimits&,
                         v1::CheckPartitionsResponse*) {
  return AllAnswered(answers);
}

// Unlike in MergeEmpty, a partition that does not know the broker yet is a failure: the broker could still lead it.
absl::Status MergeDrains(const v1::DrainBrokerRequest&, const PartAnswers& answers, const ApiLimits&,
                         v1::DrainBrokerResponse*) {
  const bool applied =
      std::any_of(answers.begin(), answers.end(), [](const PartAnswer& one) { return one.status.ok(); });
  const absl::Status status = AllAnswered(answers);
  return applied ? Annotate(status, "completed in only some partitions; retry the call") : status;
}

void DeleteMisplacedQueue(Api& api, const v1::DeleteMisplacedQueueRequest& request,
                          v1::DeleteMisplacedQueueResponse* /*response*/, Call& call) {
  if (const absl::Status status = CheckClusterRequest(request); !status.ok()) return call.End(status);
  const ApiLimits& limits = api.context.limits;
  if (!limits.placement.divided() || limits.placement.Of(request.queue()) == limits.partition) {
    return call.End(absl::FailedPreconditionError(
        fmt::format("queue {} is not misplaced in partition {}; delete it without a partition", request.queue(),
                    limits.partition)));
  }
  v1::DeleteQueueRequest deletion;
  deletion.set_name(request.queue());
  deletion.set_force(request.force());
  erasure::DeleteQueue(api, deletion, /*response=*/nullptr, call);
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
  const FieldPath drained("drained_brokers");
  RETURN_IF_ERROR(CheckNumber(drained, request.drained_brokers_size(), 0, kDrainedBrokersMax));
  for (const std::string& name : request.drained_brokers())
    RETURN_IF_ERROR(CheckSize(drained, name, 1, kBrokerNameMax));
  return CheckNumber(FieldPath("seen_epoch"), static_cast<int64_t>(request.seen_epoch()), 0, kSeenEpochMax);
}

absl::Status CheckClusterRequest(const v1::HandOverClusterRequest& request) {
  return CheckSize(FieldPath("broker"), request.broker(), 0, kBrokerNameMax);
}

absl::Status CheckClusterRequest(const v1::DrainBrokerRequest& request) {
  return CheckSize(FieldPath("broker"), request.broker(), 1, kBrokerNameMax);
}

absl::Status CheckClusterRequest(const v1::DeleteMisplacedQueueRequest& request) {
  return CheckName(FieldPath("queue"), request.queue(), ApiLimits().name);
}

absl::Status CheckClusterRequest(const v1::ForgetBrokerRequest& request) {
  return CheckSize(FieldPath("broker"), request.broker(), 1, kBrokerNameMax);
}

absl::Status CheckClusterRequest(const v1::LowerCopiesRequest& request) {
  return CheckNumber(FieldPath("copies"), request.copies(), 1, kCopiesMax);
}

absl::Status CheckClusterRequest(const v1::CheckPartitionsRequest& request) {
  for (const std::string& patterns : request.partitions()) {
    RETURN_IF_ERROR(CheckSize(FieldPath("partitions"), patterns, 0, kPatternBytesMax));
  }
  const absl::Status status = Placement::Make({request.partitions().begin(), request.partitions().end()}).status();
  return status.ok() ? status : BadField(FieldPath("partitions"), std::string(status.message()));
}

std::vector<Method> ClusterMethods() {
  return {
      // The guard and the router apply WithholdCluster.
      OfCluster<v1::GetClusterRequest, v1::GetClusterResponse>(kAsks, Right::kRead, scope::AnyQueueUnfiltered(),
                                                               route::StatusFanOut<MergeCluster, WantsOwnView>()),
      OfCluster<v1::BeginClusterRequest, v1::BeginClusterResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                   route::LocalMember()),
      OfCluster<v1::HandOverClusterRequest, v1::HandOverClusterResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                         route::ByPartitionField()),
      OfCluster<v1::DrainBrokerRequest, v1::DrainBrokerResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                 route::FanOut<MergeDrains>()),
      OfCluster<v1::ForgetBrokerRequest, v1::ForgetBrokerResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                   route::FanOut<MergeEmpty>()),
      OfCluster<v1::LowerCopiesRequest, v1::LowerCopiesResponse>(kChanges, Right::kAdminister, scope::Broker(),
                                                                 route::FanOut<MergeLowerCopies>()),
      Unary<v1::CheckPartitionsRequest, v1::CheckPartitionsResponse>(
          kAsks, Right::kAdminister, scope::Broker(), route::FanOut<MergeChecks>(),
          AskCluster<v1::CheckPartitionsRequest, v1::CheckPartitionsResponse>),
      Unary(kChanges, Right::kAdminister, scope::Broker(), route::ByPartitionField(), DeleteMisplacedQueue),
  };
}

}  // namespace penstock::broker
