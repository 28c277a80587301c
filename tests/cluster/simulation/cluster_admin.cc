#include "tests/cluster/simulation/cluster_admin.h"

#include <algorithm>
#include <vector>

#include "broker/core/state/epochs.h"
#include "client/cli/cluster_choice.h"
#include "common/status.h"

namespace penstock::broker::cluster_sim {

namespace {

using BeginRequest = v1::BeginClusterRequest;
using Data = v1::ClusterData;

// Describer::State
Data::State DataState(const Replica& replica, const ClusterRecord& noted, Span now) {
  const RecordWatch& watch = replica.watch();
  if (replica.trouble(now) == Replica::Trouble::kNoEtcd || watch.state() == RecordWatch::State::kUnknown)
    return Data::STATE_UNSPECIFIED;
  if (watch.state() == RecordWatch::State::kKnown) return Data::STATE_FITS;
  if (watch.state() == RecordWatch::State::kAbsent)
    return noted.cluster == 0 ? Data::STATE_NOT_BEGUN : Data::STATE_RECORD_LOST;
  const ClusterRecord& found = watch.found();
  const bool is_lost =
      noted.cluster == 0 ? found.halt != Halt::kNone : found.halt == Halt::kRecordLost || AreRelated(found, noted);
  return is_lost ? Data::STATE_RECORD_LOST : Data::STATE_FOREIGN;
}

// As in cluster_view.cc
CommitId LastAcknowledged(const Replica& replica) {
  const ClusterRecord& record = replica.watch().found();
  const LogPosition own = replica.position();
  const CommitId acknowledged = record.acknowledged.value_or(record.last);
  return HistoryContains(record, own) && acknowledged.sequence < own.commit.sequence ? acknowledged : own.commit;
}

// Describer::Run
v1::Cluster ViewOf(SimCluster& cluster, int broker) {
  const auto fill = [](const CommitId& id, v1::ClusterCommit* out) {
    out->set_epoch(id.epoch);
    out->set_sequence(id.sequence);
    out->set_hash(id.hash);
  };
  const Replica& replica = *cluster.replica(broker);
  const ClusterRecord& noted = cluster.node(broker).noted;
  const ClusterRecord& found = replica.watch().found();
  v1::Cluster view;
  view.set_seen_by(replica.options().card.name);
  view.set_epoch(std::max(found.epoch, replica.record().epoch));
  Data& data = *view.mutable_data();
  data.set_state(DataState(replica, noted, cluster.now()));
  data.set_last_epoch(replica.log().last().epoch);
  data.set_last_sequence(replica.log().last().sequence);
  data.set_used(noted.cluster != 0);
  data.set_corrupt(cluster.node(broker).marked_corrupt);
  if (data.state() != Data::STATE_RECORD_LOST) return view;
  for (const CommitId& start : replica.epoch_starts()) fill(start, data.add_epoch_starts());
  fill(LastAcknowledged(replica), data.mutable_acknowledged());
  fill(replica.log().last(), data.mutable_last());
  const ClusterRecord& record = noted.cluster != 0 ? noted : found;
  view.set_copies(record.copies);
  for (const BrokerCard& card : record.brokers) view.add_brokers()->set_name(card.name);
  if (record.CardOf(cluster.id(broker)) == nullptr) view.add_brokers()->set_name(view.seen_by());
  return view;
}

struct Chosen {
  int broker = 0;
  Data::State state = Data::STATE_UNSPECIFIED;
  uint64_t epoch = 0;
};

absl::StatusOr<Chosen> Choose(SimCluster& cluster, BeginRequest::Kind kind, const std::string& from) {
  std::vector<cli::ClusterAnswer> answers;
  for (int broker = 0; broker < SimCluster::kBrokers; ++broker) {
    if (cluster.responds(broker)) answers.push_back({std::to_string(broker), ViewOf(cluster, broker)});
  }
  if (answers.empty()) return absl::UnavailableError("no broker responds");
  BeginRequest request;
  request.set_kind(kind);
  request.set_accept_loss(!from.empty());
  ASSIGN_OR_RETURN(const std::vector<cli::Beginning> plan, cli::PlanBeginning(answers, request, std::nullopt, from));
  const int broker = std::stoi(plan.at(0).beginner.endpoint);
  return Chosen{broker, plan[0].beginner.cluster.data().state(),
                kRestoreLeap + std::max(plan[0].request.seen_epoch(), cluster.node(broker).noted.epoch)};
}

absl::Status Claim(SimCluster& cluster, const Chosen& chosen, const ClusterRecord& origin) {
  // The member's thread takes no command while it syncs.
  const MemoryLog& log = cluster.log(chosen.broker);
  if (log.synced() < log.last().sequence) return absl::UnavailableError("the broker is syncing its log");
  if (!cluster.replica(chosen.broker)->BeginAnew(chosen.epoch, cluster.now(), origin))
    return absl::UnavailableError("the broker is about to become the leader");
  cluster.Wake(chosen.broker);
  return absl::OkStatus();
}

}  // namespace

// Steering::StartBegin, Steering::CheckRebuild
absl::Status Rebuild(SimCluster& cluster, const std::string& from) {
  ASSIGN_OR_RETURN(const Chosen chosen, Choose(cluster, BeginRequest::KIND_REBUILD, from));
  if (chosen.state != Data::STATE_RECORD_LOST) return absl::UnavailableError("there is nothing to rebuild");
  const Replica& replica = *cluster.replica(chosen.broker);
  const ClusterRecord& found = replica.watch().found();
  const auto has = [&](const LogPosition& position) {
    return HistoryContains(replica.epoch_starts(), replica.log().last(), position);
  };
  const bool is_complete =
      has(PositionOf(found.acknowledged.value_or(found.last), found.epoch_starts)) && has({found.halted_at});
  if (from.empty() && !is_complete) return absl::FailedPreconditionError("the broker lacks acknowledged commits");
  const ClusterRecord& noted = cluster.node(chosen.broker).noted;
  ClusterRecord origin = noted.cluster != 0 ? noted : found;
  if (!from.empty() || !has(PositionOf(found.last, found.epoch_starts))) {
    if (from.empty() && cluster.node(chosen.broker).marked_corrupt)
      return absl::FailedPreconditionError("a corrupt store would replace the diverged ones");
    origin.superseded_before = chosen.epoch;
  }
  return Claim(cluster, chosen, origin);
}

// Steering::StartBegin, Steering::CheckAnew. Safety must not depend on its check for a live leader, which is left out.
absl::Status BeginAnew(SimCluster& cluster, uint64_t new_cluster) {
  ASSIGN_OR_RETURN(const Chosen chosen, Choose(cluster, BeginRequest::KIND_ANEW, ""));
  const ClusterRecord& found = cluster.replica(chosen.broker)->watch().found();
  if (chosen.state != Data::STATE_FITS || cluster.node(chosen.broker).marked_corrupt ||
      !cluster.log(chosen.broker).Has(found.last)) {
    return absl::FailedPreconditionError("the command needs --accept-loss");
  }
  ClusterRecord origin;
  origin.cluster = new_cluster;
  origin.previous_cluster = found.cluster;
  origin.brokers = found.brokers;
  origin.superseded_before = found.superseded_before;
  return Claim(cluster, chosen, origin);
}

}  // namespace penstock::broker::cluster_sim
