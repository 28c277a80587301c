#ifndef PENSTOCK_BROKER_CLUSTER_MEMBER_H_
#define PENSTOCK_BROKER_CLUSTER_MEMBER_H_

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/cluster/cluster_view.h"
#include "broker/cluster/format_upgrade.h"
#include "broker/cluster/health/assessor.h"
#include "broker/cluster/link_server.h"
#include "broker/cluster/reopen_schedule.h"
#include "broker/cluster/repair/succession.h"
#include "broker/cluster/replica_compaction.h"
#include "broker/cluster/steering.h"
#include "broker/cluster/term.h"
#include "broker/storage/disk/scrub.h"
#include "common/mutex.h"

namespace penstock::broker {

// A broker as a member of one partition, for as long as its store is open: the thread that runs the replica, connects
// it with etcd and the other brokers, syncs its log, and alone writes to the store. Any thread may call it.
class Member {
 public:
  struct Setup {
    const ClusterOptions& options;
    uint8_t partition = 0;
    LinkServer& link;
    const DataDir& data;
    Store& store;
    repair::Integrity& integrity;
    std::string api_address;  // the option grpc.address
    int api_port = 0;         // that it has got
    uint64_t copy_rate = 0;   // bytes a second of copies of the store; 0: no limit
    std::function<uint64_t()> epoch_of_clock;
    // Called on the member's thread when term, failure, replica_space or the view's refusal is another one.
    std::function<void()> on_change;
    std::function<health::LocalState()> local_state;
  };
  using Ask = std::function<void(Steering& steering, Span now, Steering::Done done)>;

  // The references outlive it. REQUIRES: ClusterFolder::Prepare came before the store was opened.
  static absl::StatusOr<std::unique_ptr<Member>> Start(Setup setup);
  ~Member();

  // Null: it does not lead, or the store does not have all commits yet.
  std::shared_ptr<Term> term() const;
  // At most 100 ms old while the thread runs.
  std::shared_ptr<const ClusterView> view() const;
  // The view's status with current sequence numbers. On the leader, they cover every acknowledged write.
  v1::Cluster status() const;
  // Why the thread has ended. Aborted: nothing is wrong, but the store has to be opened anew. ResourceExhausted: the
  // disk is full.
  absl::Status failure() const;
  // Why the followers' disks allow no enqueues; see CheckReplicaSpace.
  absl::Status replica_space() const;

  // Runs `ask` on the member's thread. `done` is called once, on that thread, and the view shows the outcome by then.
  // False: the thread has ended, and neither is called.
  bool Steer(Ask ask, Steering::Done done);
  void StopClaiming() {
    Post([this] { replica_->StopClaiming(); });
  }
  void SetDiskLevel(DiskLevel level) { disk_ = level; }
  // The member ends with Aborted when it is this broker's turn to reopen its store for the compaction. 0: none.
  void RequestReopen(uint64_t compaction_id) {
    Post([this, compaction_id] { reopen_schedule_->Request(compaction_id); });
  }
  // What is wrong with this broker apart from its cluster, for the leader's status.
  void SetWarnings(std::vector<std::string> warnings) {
    Post([this, next = std::move(warnings)] { warnings_ = next; });
  }
  // `report` is sent to the leader. The replication log is deleted up to `erase_log_through`.
  void SetCompaction(std::string report, uint64_t erase_log_through) {
    Post([this, next = std::move(report), erase_log_through] {
      compaction_ = next;
      erase_log_through_ = erase_log_through;
    });
  }

 private:
  explicit Member(Setup setup);
  absl::Status Open();
  void Post(std::function<void()> event);

  // --- the member's thread ---
  void Run();
  absl::Status Turn();
  absl::Status Step(Span now);
  void OnLeader(wire::FromLeader& message);
  // Makes a finding of corruption durable, and tells the replica.
  absl::Status TendIntegrity();
  absl::Status TendTerm(Span now);
  // REQUIRES: the replica leads and does not wait, and no engine runs.
  absl::Status StepAside(const repair::TermPlan& plan, Span now);
  absl::Status RememberEtcd();
  absl::Status TrimLog(Span now);
  // The store may get the commits up to this sequence.
  uint64_t Applicable() const;
  wire::FromFollower::Report Report() const;
  void Publish(Span now);
  void PublishSequences();
  void SetTerm(std::shared_ptr<Term> term);

  absl::Status SendCopy(const wire::CopyStoreRequest& request, LinkServer::WritePiece write);
  absl::Status ApproveDiscard(const wire::DiscardRequest& request, wire::DiscardResponse* response);

  const Setup setup_;
  const ClusterFolder folder_;
  ScrubPace copy_pace_;
  std::atomic<DiskLevel> disk_ = DiskLevel::kRoomy;
  std::atomic<uint64_t> cluster_ = 0;  // whose data the store has
  std::atomic<uint64_t> copies_sent_ = 0;
  std::atomic<bool> last_resort_ = false;  // it serves although it is corrupt
  std::atomic<Span> reverify_at_ = 0;      // until then a corrupt store is not checked again for a copy

  mutable Mutex mu_;
  CondVar posted_;
  std::vector<std::function<void()>> events_ ABSL_GUARDED_BY(mu_);
  std::vector<std::pair<Ask, Steering::Done>> asks_ ABSL_GUARDED_BY(mu_);
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  absl::Status failure_ ABSL_GUARDED_BY(mu_);
  absl::Status replica_space_ ABSL_GUARDED_BY(mu_);
  std::shared_ptr<Term> offered_ ABSL_GUARDED_BY(mu_);
  std::shared_ptr<const ClusterView> view_ ABSL_GUARDED_BY(mu_);
  uint64_t commit_sequence_ ABSL_GUARDED_BY(mu_) = 0;
  CommitId last_entry_ ABSL_GUARDED_BY(mu_);

  // Of the member's thread, once that runs. What calls back stands behind all that it calls.
  BrokerCard card_;
  std::unique_ptr<Applier> applier_;
  std::optional<Belonging> belonging_;
  std::optional<Replica> replica_;
  std::optional<Peers> peers_;
  uint64_t etcd_id_ = 0;  // as stored in the folder
  std::optional<EtcdClient> etcd_;
  std::optional<Uplink> uplink_;
  std::optional<MemberParts> parts_;
  std::optional<Steering> steering_;
  std::optional<ReopenSchedule> reopen_schedule_;
  std::optional<health::Assessor> assessor_;
  std::shared_ptr<Term> term_;
  bool awaits_request_ = false;  // the replica has one of the term's
  bool fed_ = false;             // entries of a leader have fitted the log in this turn
  std::vector<std::string> warnings_;
  std::string compaction_;
  uint64_t erase_log_through_ = 0;
  LogEraser log_eraser_;
  FormatUpgrade format_upgrade_;
  bool marked_corrupt_ = false;
  Span publish_at_ = 0;
  std::thread thread_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_MEMBER_H_
