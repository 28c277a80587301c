#include "client/cli/cluster_choice.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "broker/cluster/lineage.h"
#include "client/cli/cluster_text.h"
#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::cli {
namespace {

using Data = v1::ClusterData;
using Answers = std::vector<const ClusterAnswer*>;

template <class Fits>
Answers Those(const std::vector<ClusterAnswer>& answers, Fits fits) {
  Answers those;
  for (const ClusterAnswer& answer : answers) {
    if (fits(answer.cluster.data())) those.push_back(&answer);
  }
  return those;
}

// What counts is in every later leader's log, so the newest has all that any of them has.
const ClusterAnswer* Newest(const Answers& answers) {
  const auto age = [](const ClusterAnswer* answer) {
    return std::tuple(answer->cluster.data().last_epoch(), answer->cluster.data().last_sequence(),
                      !answer->cluster.data().corrupt());
  };
  return *std::max_element(answers.begin(), answers.end(), [&](auto* a, auto* b) { return age(a) < age(b); });
}

broker::CommitId CommitOf(const v1::ClusterCommit& commit) {
  return {commit.sequence(), commit.epoch(), commit.hash()};
}

std::vector<broker::CommitId> EpochStarts(const Data& data) {
  std::vector<broker::CommitId> starts;
  for (const v1::ClusterCommit& start : data.epoch_starts()) starts.push_back(CommitOf(start));
  return starts;
}

bool HasAllOf(const Data& data, const Data& other) {
  return broker::HistoryContains(EpochStarts(data), CommitOf(data.last()),
                                 broker::PositionOf(CommitOf(other.acknowledged()), EpochStarts(other)));
}

// After a rollback of etcd, stale brokers may have started a second history with later epochs.
absl::StatusOr<const ClusterAnswer*> MostComplete(const Answers& answers) {
  Answers complete;
  std::vector<std::string> histories;
  for (const ClusterAnswer* answer : answers) {
    const Data& data = answer->cluster.data();
    const auto is_contained = [&](const ClusterAnswer* other) { return HasAllOf(data, other->cluster.data()); };
    if (std::all_of(answers.begin(), answers.end(), is_contained)) complete.push_back(answer);
    histories.push_back(fmt::format("{} is at commit {} of epoch {}", answer->cluster.seen_by(), data.last_sequence(),
                                    data.last_epoch()));
  }
  if (!complete.empty()) return Newest(complete);
  return absl::FailedPreconditionError(fmt::format(
      "the brokers have diverged, and none has all acknowledged commits: {}. See \"Diverged brokers\" in "
      "docs/operations/cluster-recovery.md, then choose one: penstock cluster rebuild --from BROKER --accept-loss",
      fmt::join(histories, ", ")));
}

// A commit is on `copies` disks, so one of them is among those that answer if fewer than that are silent.
absl::Status CheckEnoughAnswer(const Answers& with_data) {
  std::set<std::string> silent;
  uint32_t copies = UINT32_MAX;
  for (const ClusterAnswer* answer : with_data) {
    for (const v1::ClusterBroker& broker : answer->cluster.brokers()) silent.insert(broker.name());
    copies = std::min(copies, answer->cluster.copies());
  }
  // One with a new disk answers, but not for what it had.
  for (const ClusterAnswer* answer : with_data) {
    if (answer->cluster.data().last_sequence() > 0) silent.erase(answer->cluster.seen_by());
  }
  if (silent.size() < copies) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("the latest commits may exist only on brokers whose data is unavailable: {}. Start them, or add "
                  "--accept-loss if they are permanently lost",
                  fmt::join(silent, ", ")));
}

std::string PlacementOf(const v1::Cluster& cluster) {
  std::string text;
  for (const v1::Cluster& partition : cluster.partitions())
    text += fmt::format("{},", fmt::join(partition.queues(), " "));
  return text;
}

bool IsInNeed(const std::vector<ClusterAnswer>& answers, v1::BeginClusterRequest::Kind kind) {
  const auto any_is = [&](Data::State state) {
    return !Those(answers, [&](const Data& data) { return data.state() == state; }).empty();
  };
  if (any_is(Data::STATE_OTHER_PARTITIONS)) return true;
  if (kind == v1::BeginClusterRequest::KIND_REBUILD)
    return any_is(Data::STATE_RECORD_LOST) || any_is(Data::STATE_UNSPECIFIED);
  if (kind != v1::BeginClusterRequest::KIND_ANEW) return !any_is(Data::STATE_FITS);
  return std::none_of(answers.begin(), answers.end(),
                      [](const ClusterAnswer& answer) { return IsLed(answer.cluster); });
}

absl::StatusOr<const ClusterAnswer*> Named(const std::vector<ClusterAnswer>& answers, const std::string& name) {
  for (const ClusterAnswer& answer : answers) {
    if (answer.cluster.seen_by() == name) return &answer;
  }
  return absl::NotFoundError(
      fmt::format("--from: no broker named {} responded; start it and add its address to --endpoint", name));
}

absl::StatusOr<Beginning> PlanOne(const std::vector<ClusterAnswer>& answers, v1::BeginClusterRequest request,
                                  const std::string& from) {
  const auto has_past = [](const Data& data) { return data.used() || data.state() != Data::STATE_NOT_BEGUN; };
  // A partition that is added has nothing to lose.
  if (request.partition() != 0 && Those(answers, has_past).empty()) request.clear_kind();
  ASSIGN_OR_RETURN(const ClusterAnswer* chosen, from.empty() ? ChooseBeginner(answers, request) : Named(answers, from));
  for (const ClusterAnswer& answer : answers) {
    request.set_seen_epoch(
        std::max({request.seen_epoch(), answer.cluster.epoch(), answer.cluster.data().last_epoch()}));
  }
  return Beginning{*chosen, std::move(request)};
}

}  // namespace

absl::StatusOr<std::vector<Beginning>> PlanBeginning(const std::vector<ClusterAnswer>& answers,
                                                     const v1::BeginClusterRequest& request, std::optional<int> only,
                                                     const std::string& from) {
  const v1::Cluster& first = answers.front().cluster;
  for (const ClusterAnswer& answer : answers) {
    if (PlacementOf(answer.cluster) == PlacementOf(first)) continue;
    return absl::FailedPreconditionError(
        fmt::format("brokers {} and {} differ in cluster.partitions; use the same value on all brokers",
                    first.seen_by(), answer.cluster.seen_by()));
  }
  if (only && *only >= std::max(first.partitions_size(), 1)) {
    return absl::InvalidArgumentError(fmt::format("--partition: the cluster has no partition {}", *only));
  }
  if (request.accept_loss() && !only && !first.partitions().empty()) {
    return absl::InvalidArgumentError("--accept-loss applies to one partition at a time; add --partition");
  }
  std::vector<Beginning> plan;
  for (int partition = 0; partition < first.partitions_size(); ++partition) {
    std::vector<ClusterAnswer> of_partition;
    // Where it is all the same, each partition is begun by another broker.
    for (size_t i = 0; i < answers.size(); ++i) {
      const ClusterAnswer& answer = answers[(i + static_cast<size_t>(partition)) % answers.size()];
      of_partition.push_back({answer.endpoint, answer.cluster.partitions(partition)});
    }
    if (only ? partition != *only : !IsInNeed(of_partition, request.kind())) continue;
    v1::BeginClusterRequest one = request;
    one.set_partition(static_cast<uint32_t>(partition));
    // A new partition has no record of drains.
    for (const v1::ClusterBroker& broker : first.brokers()) {
      if (broker.drained() && first.partitions(partition).epoch() == 0) one.add_drained_brokers(broker.name());
    }
    ASSIGN_OR_RETURN(plan.emplace_back(), PlanOne(of_partition, std::move(one), from));
  }
  if (plan.empty()) {
    ASSIGN_OR_RETURN(plan.emplace_back(), PlanOne(answers, request, from));
  }
  return plan;
}

absl::StatusOr<const ClusterAnswer*> ChooseBeginner(const std::vector<ClusterAnswer>& answers,
                                                    const v1::BeginClusterRequest& request) {
  const Answers lost = Those(answers, [](const Data& data) { return data.state() == Data::STATE_RECORD_LOST; });
  const Answers used = Those(answers, [](const Data& data) { return data.used(); });
  const ClusterAnswer* const any = used.empty() ? &answers.front() : Newest(used);
  // Where the cluster is in another state than the request is for, the broker that is chosen says so.
  if (request.kind() == v1::BeginClusterRequest::KIND_ANEW) return any;
  if (lost.empty() && request.kind() == v1::BeginClusterRequest::KIND_REBUILD) return any;
  if (request.kind() == v1::BeginClusterRequest::KIND_REBUILD) {
    if (!request.accept_loss()) RETURN_IF_ERROR(CheckEnoughAnswer(lost));
    return MostComplete(lost);
  }
  if (!lost.empty()) return lost.front();
  if (used.size() <= 1 || any->cluster.data().state() != Data::STATE_NOT_BEGUN) return any;
  return absl::FailedPreconditionError(fmt::format(
      "brokers {} and {} both have queues. Set --endpoint to the broker whose data the cluster should start with",
      used[0]->cluster.seen_by(), used[1]->cluster.seen_by()));
}

bool IsBootstrapped(const std::vector<ClusterAnswer>& answers, std::optional<int> only) {
  const v1::Cluster& first = answers.front().cluster;
  const int partitions = std::max(first.partitions_size(), 1);
  if (only && *only >= partitions) return false;
  for (int partition = 0; partition < partitions; ++partition) {
    if (only && partition != *only) continue;
    std::set<Data::State> states;
    for (const ClusterAnswer& answer : answers) {
      if (PlacementOf(answer.cluster) != PlacementOf(first)) return false;
      states.insert(
          (first.partitions().empty() ? answer.cluster : answer.cluster.partitions(partition)).data().state());
    }
    if (!states.contains(Data::STATE_FITS) || states.contains(Data::STATE_RECORD_LOST)) return false;
  }
  return true;
}

}  // namespace penstock::cli
