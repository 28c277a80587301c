#include "broker/server/cluster_keeper.h"

#include <chrono>
#include <future>
#include <utility>

#include "broker/core/state/epochs.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

absl::Status NoMember() { return NotLeader("the broker is starting, stopping, or reopening its store", ""); }

}  // namespace

ClusterKeeper::ClusterKeeper(const BrokerOptions& options, Partition& partition, Hooks hooks)
    : options_(options), partition_(partition), hooks_(std::move(hooks)) {
  partition_.Refuse(NoMember());
  partition_.AddStoreUser([this](Store* store) {
    if (store == nullptr) Stop();
  });
}

absl::Status ClusterKeeper::Start(LinkServer& link, int api_port) {
  link_ = &link;
  api_port_ = api_port;
  return StartMember();
}

uint64_t ClusterKeeper::EpochNow() const {
  return EpochOfClock(ToMicros(partition_.clock().ReadPartition().wall), options_.core.numbers_begin);
}

absl::Status ClusterKeeper::StartMember() {
  ASSIGN_OR_RETURN(auto member, Member::Start({options_.cluster, partition_.number(), *link_, *partition_.folder(),
                                               *partition_.store(), partition_.integrity(), options_.grpc.address,
                                               api_port_, options_.backup.rate, [this] { return EpochNow(); },
                                               hooks_.wake, hooks_.local_state}));
  MutexLock lock(mu_);
  member->SetDiskLevel(disk_);
  member_ = std::move(member);
  return absl::OkStatus();
}

void ClusterKeeper::Stop() {
  std::unique_ptr<Member> member;  // destroyed without the lock
  MutexLock lock(mu_);
  member.swap(member_);
}

void ClusterKeeper::EndEngine(const absl::Status& refusal) {
  std::shared_ptr<Engine> engine = partition_.Refuse(refusal);
  if (engine == nullptr) return;
  entered_ = false;
  partition_.Leave(std::move(engine), hooks_.left);
  LogFor("cluster").info("stepped down epoch={} partition={}", std::exchange(term_, nullptr)->epoch(),
                         partition_.number());
}

absl::Status ClusterKeeper::Look() {
  const Member* member = nullptr;
  {
    MutexLock lock(mu_);
    member = member_.get();
  }
  if (member == nullptr) return StartMember();
  absl::Status failure = member->failure();
  failure.Update(CheckStoppedByFullDisk(*partition_.store()));
  if (!failure.ok()) {
    EndEngine(NoMember());
    if (!absl::IsAborted(failure)) {
      LogFor("cluster").error("the storage failed error=\"{}\"", ToStd(failure.message()));
      return failure;
    }
    LogFor("cluster").info("reopening the store reason=\"{}\"", ToStd(failure.message()));
    return Reopen();
  }
  if (term_ != nullptr && !term_->recalled()) return absl::OkStatus();
  EndEngine(member->view()->refusal);
  std::shared_ptr<Term> term = member->term();
  std::unique_ptr<CommitLog> log = term == nullptr ? nullptr : Term::Take(term);
  if (log == nullptr) return absl::OkStatus();
  if (absl::Status started = partition_.Lead(std::move(log)); !started.ok()) {
    // The member passes the term on. Unless recovery itself was refused, the gate has recorded the failed read.
    repair::Integrity& integrity = partition_.integrity();
    if (repair::IsCorruption(started)) integrity.Report(StoreHealth::kUnusable, ToStd(started.message()));
    return integrity.health() == StoreHealth::kIntact ? started : absl::OkStatus();
  }
  term_ = std::move(term);
  ++takeovers_;
  hooks_.entered();
  entered_ = !partition_.integrity().blocked();
  LogFor("cluster").info("leading epoch={} partition={}", term_->epoch(), partition_.number());
  return absl::OkStatus();
}

absl::Status ClusterKeeper::Reopen() {
  EndEngine(NoMember());
  partition_.CloseStore();
  RETURN_IF_ERROR(partition_.OpenStore());
  return StartMember();
}

void ClusterKeeper::Resign() {
  {
    MutexLock lock(mu_);
    if (member_ != nullptr) member_->StopClaiming();
  }
  if (!partition_.leads()) return;
  const auto asked = std::make_shared<std::promise<absl::Status>>();
  std::future<absl::Status> answer = asked->get_future();
  Do(v1::HandOverClusterRequest(), [asked](const auto& cluster) { asked->set_value(cluster.status()); });
  absl::Status status;
  while (status.ok() && answer.wait_for(std::chrono::milliseconds(5)) != std::future_status::ready) status = Look();
  if (status.ok()) status = answer.get();
  if (!status.ok()) LogFor("cluster").warn("stopping without a handover reason=\"{}\"", ToStd(status.message()));
  // Those who call until the port closes are sent on.
  if (status.ok()) EndEngine(figures().view->refusal);
}

bool ClusterKeeper::HasQuorum() const {
  const std::shared_ptr<const ClusterView> view = figures().view;
  if (view == nullptr) return false;
  uint32_t replicas = 1;
  for (const v1::ClusterBroker& broker : view->cluster.brokers()) {
    if (broker.role() == v1::ClusterBroker::ROLE_FOLLOWS) ++replicas;
  }
  return replicas >= view->cluster.copies();
}

void ClusterKeeper::AbandonCommit() {
  if (term_ != nullptr) term_->End("it is shutting down");
}

void ClusterKeeper::SetDiskLevel(DiskLevel level) {
  MutexLock lock(mu_);
  disk_ = level;
  if (member_ != nullptr) member_->SetDiskLevel(level);
}

absl::Status ClusterKeeper::replica_space() const {
  MutexLock lock(mu_);
  return member_ == nullptr ? absl::OkStatus() : member_->replica_space();
}

void ClusterKeeper::RequestReopen(uint64_t compaction_id) {
  MutexLock lock(mu_);
  if (member_ != nullptr) member_->RequestReopen(compaction_id);
}

void ClusterKeeper::SetWarnings(std::vector<std::string> warnings) {
  MutexLock lock(mu_);
  if (member_ != nullptr) member_->SetWarnings(std::move(warnings));
}

void ClusterKeeper::SetCompaction(std::string report, uint64_t erase_log_through) {
  MutexLock lock(mu_);
  if (member_ != nullptr) member_->SetCompaction(std::move(report), erase_log_through);
}

ClusterKeeper::Figures ClusterKeeper::figures() const {
  MutexLock lock(mu_);
  return {member_ == nullptr ? nullptr : member_->view(), takeovers_, partition_.integrity().repairs()};
}

absl::Status ClusterKeeper::Refusal() const {
  const bool entered = entered_;
  const absl::Status refusal = partition_.door().refusal();
  return entered || !refusal.ok() ? refusal : NotLeader("the broker is about to become the leader", "");
}

ClusterDoor::Leader ClusterKeeper::leader() const {
  const std::shared_ptr<const ClusterView> view = figures().view;
  return view == nullptr ? Leader() : view->leader;
}

// --- what operators ask ---

void ClusterKeeper::Steer(Member::Ask ask, Done done) {
  bool taken = false;
  {
    MutexLock lock(mu_);
    taken = member_ != nullptr &&
            member_->Steer(std::move(ask), [member = member_.get(), done](const absl::Status& status) {
              status.ok() ? done(member->view()->cluster) : done(status);
            });
  }
  if (!taken) done(NoMember());
}

void ClusterKeeper::Do(const v1::GetClusterRequest& request, Done done) {
  const std::shared_ptr<const ClusterView> view = figures().view;
  // That says what has happened to the storage.
  if (const absl::Status refusal = Refusal(); view == nullptr) return done(refusal.ok() ? NoMember() : refusal);
  if (!request.own_view() && !LeaderOf(view->refusal)->empty()) return done(view->refusal);
  absl::StatusOr<v1::Cluster> cluster = NoMember();
  {
    MutexLock lock(mu_);
    if (member_ != nullptr) cluster = member_->status();
  }
  done(cluster);
}

void ClusterKeeper::Do(const v1::BeginClusterRequest& request, Done done) {
  Steer([this, request](Steering& steering, Span now, auto end) { steering.Begin(request, EpochNow(), now, end); },
        std::move(done));
}

void ClusterKeeper::Do(const v1::HandOverClusterRequest& request, Done done) {
  Steer([request](Steering& steering, Span now, auto end) { steering.HandOver(request.broker(), now, end); },
        std::move(done));
}

void ClusterKeeper::Do(const v1::DrainBrokerRequest& request, Done done) {
  Steer([request](Steering& steering, Span now, const auto& end) { steering.Drain(request, now, end); },
        std::move(done));
}

void ClusterKeeper::Do(const v1::ForgetBrokerRequest& request, Done done) {
  Steer([request](Steering& steering, Span now, auto end) { steering.Forget(request.broker(), now, end); },
        std::move(done));
}

void ClusterKeeper::Do(const v1::LowerCopiesRequest& request, Done done) {
  Steer([request](Steering& steering, Span now, auto end) { steering.LowerCopies(request.copies(), now, end); },
        std::move(done));
}

void ClusterKeeper::Do(const v1::CheckPartitionsRequest& request, Done done) {
  Steer([request](Steering& steering, Span, const auto& end) { steering.CheckPartitions(request, end); },
        std::move(done));
}

}  // namespace penstock::broker
