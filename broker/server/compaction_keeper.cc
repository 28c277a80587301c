#include "broker/server/compaction_keeper.h"

#include <algorithm>
#include <utility>

#include "broker/api/fields.h"
#include "common/status_details.h"

namespace penstock::broker {
namespace {

using v1::ReplicaCompaction;

// A rewritten block takes additional space until RocksDB has dropped the old one. Each second, the sweep may therefore
// write only a share of the free space.
constexpr uint64_t kSweepShare = 16;
constexpr uint64_t kSweepBytesMax = 32 << 20;
constexpr uint64_t kSweepFreeBytesMin = 8 << 20;

void SetReplicaState(ReplicaCompaction::State state, const std::string& detail, ReplicaCompaction* replica) {
  replica->set_state(state);
  replica->set_detail(detail);
}

ReplicaCompaction ToReport(const compaction::Compactor::State& state) {
  ReplicaCompaction report;
  SetReplicaState(state.blocked ? ReplicaCompaction::STATE_BLOCKED : ReplicaCompaction::STATE_RUNNING, state.detail,
                  &report);
  report.set_compaction_id(state.request_id);
  report.set_finished_compaction_id(state.finished_id);
  if (state.finished_id != 0) SetTimestamp(state.finish_time, report.mutable_finish_time());
  return report;
}

// Relates a replica's report to the latest request, which it may not have seen yet.
void ApplyRequest(const records::CompactionRecord& request, bool sweep_lacks_space, ReplicaCompaction* replica) {
  if (request.id() == 0) {
    SetReplicaState(ReplicaCompaction::STATE_UNSPECIFIED, "", replica);
  } else if (replica->finished_compaction_id() == request.id()) {
    SetReplicaState(ReplicaCompaction::STATE_DONE, "", replica);
  } else if (request.failed()) {
    SetReplicaState(ReplicaCompaction::STATE_BLOCKED,
                    "a stored record is unreadable (see the leader's log); repair the store, then compact again",
                    replica);
  } else if (request.swept_id() != request.id() && sweep_lacks_space) {
    SetReplicaState(ReplicaCompaction::STATE_BLOCKED, "the leader's disk is full; free some space", replica);
  } else if (request.swept_id() != request.id()) {
    SetReplicaState(ReplicaCompaction::STATE_RUNNING, "removing deleted tasks from shared records", replica);
  } else if (replica->compaction_id() != request.id() || replica->detail().empty()) {
    SetReplicaState(ReplicaCompaction::STATE_RUNNING, "waiting for the replica to start", replica);
  }
}

// The leader shows this role only for a follower that reports a problem.
bool HasStoppedReplicating(const v1::Cluster& cluster, const std::string& name) {
  const auto broker = std::ranges::find(cluster.brokers(), name, &v1::ClusterBroker::name);
  return broker != cluster.brokers().end() && broker->role() == v1::ClusterBroker::ROLE_WAITS;
}

}  // namespace

CompactionKeeper::CompactionKeeper(const BrokerOptions& options, Partition& partition, TicketTable& tickets,
                                   ClusterKeeper* cluster, Hooks hooks)
    : options_(options), partition_(partition), tickets_(tickets), cluster_(cluster), hooks_(std::move(hooks)) {}

void CompactionKeeper::SetStore(Store* store) {
  std::unique_ptr<compaction::Compactor> compactor;  // destroyed without the lock
  if (store != nullptr) {
    compaction::Compactor::Setup setup = {*partition_.folder(),
                                          partition_.number(),
                                          options_.backup.keep_logs,
                                          hooks_.wake,
                                          hooks_.is_backing_up,
                                          hooks_.on_corruption,
                                          nullptr};
    if (cluster_ != nullptr) {
      setup.log_base = [this] {
        const std::shared_ptr<const ClusterView> view = cluster_->figures().view;
        return view == nullptr ? 0 : view->log_base;
      };
    }
    compactor = std::make_unique<compaction::Compactor>(std::move(setup), *store);
  }
  MutexLock lock(mu_);
  compactor.swap(compactor_);
}

compaction::Compactor::State CompactionKeeper::state() const {
  MutexLock lock(mu_);
  return compactor_ == nullptr ? compaction::Compactor::State() : compactor_->state();
}

bool CompactionKeeper::Tend() {
  if (partition_.integrity().health() != StoreHealth::kIntact) SetStore(nullptr);
  const compaction::Compactor::State current = state();
  if (cluster_ != nullptr) {
    cluster_->SetCompaction(ToReport(current).SerializeAsString(), current.erase_log_through);
    cluster_->RequestReopen(current.reopen_for_id);
  }
  if (current.needs_budget && partition_.leads()) {
    GrantBudget();
  } else {
    sweep_lacks_space_ = false;
  }
  return cluster_ == nullptr && current.reopen_for_id != 0;
}

void CompactionKeeper::GrantBudget() {
  const uint64_t free = GetDiskSpace(partition_.folder()->path()).value_or(DiskSpace()).free;
  sweep_lacks_space_ = free < kSweepFreeBytesMin;
  const uint64_t bytes = sweep_lacks_space_ ? 0 : std::min(free / kSweepShare, kSweepBytesMax);
  // The next call replaces a command that is rejected.
  Ask(partition_.door(), tickets_, compaction::BudgetCommand{{}, bytes}, kSmallCommandBytes, [](const Reply&) {});
}

absl::Status CompactionKeeper::AddReplicas(const records::CompactionRecord& request,
                                           v1::PartitionCompaction* out) const {
  ReplicaCompaction& own = *out->add_replicas() = ToReport(state());
  ApplyRequest(request, sweep_lacks_space_, &own);
  if (cluster_ == nullptr) return absl::OkStatus();
  const std::shared_ptr<const ClusterView> view = cluster_->figures().view;
  if (view == nullptr || view->role != v1::ClusterBroker::ROLE_LEADS) return NotLeader("the leader is changing", "");
  own.set_broker(view->cluster.seen_by());
  if (request.id() != 0 && view->cluster.data().corrupt()) {
    SetReplicaState(ReplicaCompaction::STATE_BLOCKED, "its store is corrupt; see penstock cluster status", &own);
  }
  for (const ClusterView::PeerCompaction& peer : view->compactions) {
    ReplicaCompaction& replica = *out->add_replicas();
    if (!replica.ParseFromString(peer.report))
      return absl::InternalError("cannot parse the compaction report of broker " + peer.broker);
    replica.set_broker(peer.broker);
    // A follower's first reports after reopening its store are empty, and may still name a problem.
    const bool is_idle = !peer.report.empty() && replica.detail().empty();
    ApplyRequest(request, sweep_lacks_space_, &replica);
    if (request.id() == 0 || replica.state() == ReplicaCompaction::STATE_DONE) continue;
    if (!peer.connected) {
      SetReplicaState(ReplicaCompaction::STATE_UNREACHABLE, "it continues when it is back", &replica);
    } else if (is_idle && HasStoppedReplicating(view->cluster, peer.broker)) {
      SetReplicaState(ReplicaCompaction::STATE_BLOCKED, "it is not replicating; see penstock cluster status", &replica);
    }
  }
  std::sort(out->mutable_replicas()->begin(), out->mutable_replicas()->end(),
            [](const auto& a, const auto& b) { return a.broker() < b.broker(); });
  return absl::OkStatus();
}

std::vector<std::string> CompactionKeeper::BackupNotices(bool delete_archived_logs) const {
  std::vector<std::string> notices;
  if (!options_.backup.dir.empty())
    notices.emplace_back("existing backups still contain the deleted data; see docs/operations/erasure.md");
  if (options_.backup.keep_logs > absl::ZeroDuration()) {
    notices.emplace_back(
        delete_archived_logs
            ? "point-in-time recovery will have a gap; create a backup as soon as the compaction is done"
            : "the deleted data stays in archived logs until backup.keep_logs has passed");
  }
  return notices;
}

}  // namespace penstock::broker
