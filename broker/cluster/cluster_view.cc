#include "broker/cluster/cluster_view.h"

#include <algorithm>
#include <cstdlib>
#include <numeric>
#include <utility>
#include <vector>

#include "broker/api/fields.h"
#include "broker/cluster/health/etcd_checks.h"
#include "broker/cluster/repair/succession.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/units.h"
#include "common/version.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

using Data = v1::ClusterData;
using Shown = v1::ClusterBroker;

constexpr Span kFarBehind = 10 * kSecond;
constexpr Span kClocksApart = kSecond;
// A leader changes the record four times a second, and others look as often.
constexpr Span kSignOfLife = 750 * kMilli;

std::string Lasting(Span time) { return penstock::FormatDuration(ToDuration(time)); }

void FillCommit(const CommitId& id, v1::ClusterCommit* out) {
  out->set_epoch(id.epoch);
  out->set_sequence(id.sequence);
  out->set_hash(id.hash);
}

class Describer {
 public:
  Describer(const MemberParts& parts, Span now)
      : parts_(parts),
        now_(now),
        failover_(ToMicros(parts.options.failover_after)),
        placement_(parts.options.placement().text()),
        replica_(parts.replica),
        found_(replica_.watch().found()),
        trouble_(replica_.trouble(now)) {}

  ClusterView Run() {
    view_.etcd = parts_.etcd.figures();
    FillData();
    view_.problem = OwnProblem();
    view_.role = OwnRole();
    if (!view_.problem.empty()) out_.add_problems(view_.problem);
    if (found_.data_loss) {
      Add("tasks may be lost: corrupt records were skipped because no replica was intact. The brokers' logs list them "
          "(\"record unreadable\"); see \"Corruption\" in docs/operations/cluster-recovery.md");
    }
    if (!parts_.notice.empty()) out_.add_notices(fmt::format("broker {}: {}", parts_.card.name, parts_.notice));
    FillRecord();
    // Without a record of their own cluster, brokers are those that the folder has noted.
    const bool by_note =
        found_.epoch == 0 || (out_.data().state() == Data::STATE_RECORD_LOST && parts_.belonging.noted().cluster != 0);
    const ClusterRecord& record = by_note ? parts_.belonging.noted() : found_;
    out_.set_copies(record.copies);
    for (const BrokerCard& card : record.brokers) {
      const bool is_former_self =
          card.id != parts_.card.id && card.name == parts_.card.name && card.address == parts_.card.address;
      if (!is_former_self) AddBroker(card);
    }
    if (record.CardOf(parts_.card.id) == nullptr) AddBroker(parts_.card);
    if (leads()) AddLeadersProblems();
    view_.refusal = Refusal();
    FillLeader();
    view_.applied_sequence = parts_.applier.applied();
    return std::move(view_);
  }

 private:
  bool leads() const { return replica_.led_epoch() != 0; }
  bool serves() const { return repair::PlanTerm(replica_, parts_.integrity, now_).serves(); }
  bool is_corrupt() const { return parts_.integrity.health() != StoreHealth::kIntact; }
  std::string NameOf(BrokerId id) const {
    const BrokerCard* const card = found_.CardOf(id);
    return card == nullptr ? "" : card->name;
  }

  Data::State State() const {
    if (trouble_ == Replica::Trouble::kNoEtcd) return Data::STATE_UNSPECIFIED;
    switch (replica_.watch().state()) {
      case RecordWatch::State::kUnknown:
        return Data::STATE_UNSPECIFIED;
      case RecordWatch::State::kAbsent:
        return parts_.belonging.noted().cluster == 0 ? Data::STATE_NOT_BEGUN : Data::STATE_RECORD_LOST;
      case RecordWatch::State::kBehind:
        if (found_.halt == Halt::kEnded) {
          const bool has_later_cluster =
              parts_.belonging.noted().epoch > found_.epoch && !parts_.belonging.IsOf(found_);
          return has_later_cluster ? Data::STATE_RECORD_LOST : Data::STATE_ENDED;
        }
        if (found_.halt != Halt::kNone && !parts_.belonging.used()) return Data::STATE_RECORD_LOST;
        if (found_.halt == Halt::kRecordLost && parts_.belonging.noted().cluster != 0) return Data::STATE_RECORD_LOST;
        return AreRelated(found_, parts_.belonging.noted()) ? Data::STATE_RECORD_LOST : Data::STATE_FOREIGN;
      case RecordWatch::State::kKnown:
        break;
    }
    if (parts_.uplink.verdict() == wire::FromLeader::VERDICT_FOREIGN) return Data::STATE_FOREIGN;
    return found_.placement == placement_ ? Data::STATE_FITS : Data::STATE_OTHER_PARTITIONS;
  }

  void FillLeader() {
    ClusterDoor::Leader& leader = view_.leader;
    leader.cluster = found_.cluster;
    const BrokerCard* const card =
        found_.leader == parts_.card.id || found_.halt != Halt::kNone ? nullptr : found_.CardOf(found_.leader);
    if (card != nullptr) leader.address = card->address;
    // A broker that has just started cannot tell yet, and the leader's port will.
    leader.lives = AnotherLeads(parts_, now_) || (card != nullptr && parts_.moved_at == 0 && view_.problem.empty());
    if (found_.epoch != 0 && found_.placement != placement_) leader.misplaced = view_.refusal;
    leader.version = LeaderVersion();
  }

  ClusterDoor::Version LeaderVersion() const {
    using Version = ClusterDoor::Version;
    if (found_.epoch == 0) return Version::kUnknown;
    if (found_.format >= replica_.options().format) return Version::kCurrent;
    // An upgraded leader commits nothing before it has raised the format.
    return AnotherLeads(parts_, now_) && found_.last.epoch == found_.epoch ? Version::kOlder : Version::kUndecided;
  }

  void FillData() {
    Data& data = *out_.mutable_data();
    data.set_state(State());
    data.set_last_epoch(parts_.applier.log().last().epoch);
    data.set_last_sequence(parts_.applier.log().last().sequence);
    data.set_used(parts_.belonging.used());
    data.set_corrupt(is_corrupt());
    if (const auto mark = parts_.belonging.restored()) {
      FillCommit({mark->commit.sequence, mark->commit.epoch, mark->commit.hash}, data.mutable_restored_from());
    }
    // Only a rebuild needs the lineage.
    if (data.state() != Data::STATE_RECORD_LOST) return;
    for (const CommitId& start : replica_.epoch_starts()) FillCommit(start, data.add_epoch_starts());
    FillCommit(LastAcknowledged(replica_), data.mutable_acknowledged());
    FillCommit(replica_.log().last(), data.mutable_last());
  }

  void FillRecord() {
    out_.set_name(parts_.options.name);
    out_.set_seen_by(parts_.card.name);
    out_.set_leader(NameOf(found_.leader));
    if (serves()) SetTimestamp(parts_.leads_since, out_.mutable_lead_time());
    out_.set_epoch(std::max(found_.epoch, replica_.record().epoch));
    out_.set_commit_sequence(found_.last.sequence);
    out_.set_wanted_copies(parts_.options.copies);
    SetDuration(ToMicros(view_.etcd.latency_p99), out_.mutable_etcd_latency_p99());
  }

  std::string OwnProblem() const {
    if (replica_.was_stalled(now_)) return "it was paused or overloaded, and is checking which broker leads now";
    if (trouble_ == Replica::Trouble::kNoEtcd) return health::ExplainEtcdOutage(view_.etcd, parts_.options);
    switch (out_.data().state()) {
      case Data::STATE_NOT_BEGUN:
        return fmt::format("the cluster {} has not been bootstrapped. Run once: penstock cluster {}",
                           parts_.options.name, parts_.belonging.restored() ? "resume" : "begin");
      case Data::STATE_RECORD_LOST:
        return fmt::format(
            "etcd has {} the cluster {}. Start all brokers, then run: penstock cluster rebuild",
            found_.epoch == 0 || found_.halt == Halt::kRecordLost ? "lost the metadata of" : "outdated metadata for",
            parts_.options.name);
      case Data::STATE_FOREIGN:
        return fmt::format(
            "its data does not belong to the cluster {}. {}{} may have the only copy of its tasks, so keep it: "
            "penstock-broker --leave-cluster --ignore-etcd makes it standalone. To join, start this broker with an "
            "empty data directory",
            parts_.options.name,
            AnotherLeads(parts_, now_) ? ""
            : parts_.belonging.restored()
                ? "To replace the cluster's data with it, run: penstock cluster resume. "
                : "To replace the cluster's data with it, run: penstock cluster begin --anew. ",
            parts_.data.path());
      case Data::STATE_OTHER_PARTITIONS:
        return fmt::format(
            "its cluster.partitions is [{}], but the cluster was bootstrapped with [{}]. Use the cluster's value; or, "
            "to change it, start all brokers with the new value and run: penstock cluster begin --anew",
            placement_, found_.placement);
      case Data::STATE_ENDED:
        return fmt::format(
            "the cluster {} was dissolved: broker {} left it with the data (--leave-cluster). Stop the other brokers. "
            "To form a cluster again, start {} with cluster.etcd and run: penstock cluster begin",
            parts_.options.name, found_.halted_by, found_.halted_by);
      default:
        break;
    }
    std::string trouble = leads() ? LeadersTrouble() : FollowersTrouble();
    if (!is_corrupt()) return trouble;
    return fmt::format("the store of {} is corrupt ({}). {}{}{}", parts_.card.name, parts_.integrity.cause(),
                       CorruptionAdvice(), trouble.empty() ? "" : "; ", trouble);
  }

  std::string CorruptionAdvice() const {
    if (!leads()) return "It will be repaired automatically once an intact broker is the leader";
    if (!repair::PlanTerm(replica_, parts_.integrity, now_).successor.empty()) return "It is handing over leadership";
    if (serves())
      return "No replica is intact, so it remains the leader and skips unreadable records; see "
             "docs/operations/cluster-recovery.md";
    return fmt::format(
        "The cluster is unavailable until an intact broker has caught up. Start all brokers; if no intact broker can "
        "be recovered, {}",
        parts_.integrity.health() == StoreHealth::kUnusable
            ? "see docs/operations/cluster-recovery.md"
            : fmt::format("run: penstock cluster salvage {} --accept-loss", parts_.card.name));
  }

  std::string LeadersTrouble() const {
    if (trouble_ != Replica::Trouble::kNoCopy) return "";
    return fmt::format(
        "writes are blocked while commits wait for {} replica. Start another broker, or continue with fewer replicas: "
        "penstock cluster copies {}",
        found_.copies == 2 ? "a second" : "another", std::max(found_.copies, 2u) - 1);
  }

  std::string FollowersTrouble() const {
    const Uplink& uplink = parts_.uplink;
    if (uplink.verdict() == wire::FromLeader::VERDICT_NAME_TAKEN) {
      return fmt::format("another broker is also named {}. Set a unique cluster.broker_name", parts_.card.name);
    }
    if (!uplink.fetch_failure().ok()) {
      return fmt::format("copying the leader's store failed and will be retried: {}",
                         ToStd(uplink.fetch_failure().message()));
    }
    const std::string silence = uplink.Silence(2 * failover_, now_);
    if (!silence.empty() && AnotherLeads(parts_, now_)) {
      const BrokerCard& leader = *found_.CardOf(found_.leader);
      return fmt::format("it cannot reach the leader {} at {} ({}). Check the network, cluster.host and cluster.tls",
                         leader.name, leader.address, silence);
    }
    if (trouble_ == Replica::Trouble::kNewerFormat) {
      return "there is no leader, and the data format is too new for this broker. Upgrade the broker";
    }
    // A leader that is heard waits for this follower.
    const bool leader_is_heard = found_.leader != parts_.card.id && uplink.Silence(failover_, now_).empty();
    if (trouble_ != Replica::Trouble::kNoLastCommit || leader_is_heard) return "";
    std::vector<std::string> holders;
    for (const BrokerId holder : found_.holders) {
      if (holder != parts_.card.id && NameOf(holder) != parts_.card.name && !NameOf(holder).empty())
        holders.push_back(NameOf(holder));
    }
    return fmt::format(
        "there is no leader, and this broker lacks {}. Start {}; if all brokers with the last commit are permanently "
        "lost, run: penstock cluster begin --anew",
        MissingCommits(found_, parts_.applier.log(), parts_.applier.applied()),
        holders.empty() ? "the other brokers" : fmt::format("{}", fmt::join(holders, " or ")));
  }

  Shown::Role OwnRole() const {
    if (serves()) return Shown::ROLE_LEADS;
    if (parts_.uplink.fetch() != nullptr) return Shown::ROLE_COPIES;
    const bool follows = view_.problem.empty() && out_.data().state() == Data::STATE_FITS;
    return follows ? Shown::ROLE_FOLLOWS : Shown::ROLE_WAITS;
  }

  void AddBroker(const BrokerCard& card) {
    Shown& shown = *out_.add_brokers();
    shown.set_name(card.name);
    shown.set_endpoint(card.endpoint);
    shown.set_zone(card.id == parts_.card.id ? parts_.card.zone : card.zone);
    shown.set_drained(found_.drained.contains(card.name));
    if (shown.drained()) {
      out_.add_notices(
          fmt::format("broker {0} is drained, and leads only if no other broker can. To undo this, run: penstock "
                      "cluster undrain {0}",
                      card.name));
    }
    if (card.id == parts_.card.id) {
      shown.set_role(view_.role);
      shown.set_version(kVersion);
      shown.set_corrupt(is_corrupt());
    } else if (leads()) {
      FillPeer(card, &shown);
    } else if (card.id == found_.leader && AnotherLeads(parts_, now_)) {
      shown.set_role(Shown::ROLE_LEADS);
    }
  }

  void FillPeer(const BrokerCard& card, Shown* shown) {
    const Peers::Peer* const peer = parts_.peers.Find(card.id, now_);
    const Followers::Follower* const follower = replica_.follower(card.id);
    const uint64_t synced = follower == nullptr ? 0 : follower->synced;
    // A follower that has not confirmed any commit lags by all of them.
    if (synced > 0 || (follower != nullptr && follower->state == Followers::Follower::State::kFollows)) {
      shown->set_behind_commits(found_.last.sequence - std::min(synced, found_.last.sequence));
    }
    if (const std::string why = parts_.peers.WhyStopped(card.id, now_); !why.empty()) {
      shown->set_role(Shown::ROLE_WAITS);
      Add("broker {} has stopped replicating, because its disk is full. {}", card.name, why);
      return;
    }
    if (peer == nullptr) {
      shown->set_role(Shown::ROLE_AWAY);
      if (shown->behind_commits() > 0) SetDuration(now_ - follower->heard, shown->mutable_behind());
      // A disk that fills between two reports takes its broker away without a word.
      const char* const advice =
          parts_.peers.WasShortOfSpace(card.id)
              ? ", and its disk was nearly full. Free some space"
              : ". Start it; if it is running, check its network connection, its disk and its log";
      Add("broker {0} is down{1}. To remove it permanently, run: penstock cluster forget {0}", card.name, advice);
      return;
    }
    shown->set_version(peer->version);
    shown->set_corrupt(follower != nullptr && follower->health != StoreHealth::kIntact);
    for (const std::string& notice : peer->notices) out_.add_notices(fmt::format("broker {}: {}", card.name, notice));
    const bool copies = follower != nullptr && follower->state == Followers::Follower::State::kNeedsCopy;
    shown->set_role(!peer->problem.empty() ? Shown::ROLE_WAITS : copies ? Shown::ROLE_COPIES : Shown::ROLE_FOLLOWS);
    const Span behind = shown->behind_commits() == 0 ? 0 : now_ - peer->level_at;
    SetDuration(behind, shown->mutable_behind());
    // One of another version may be under way to an upgrade, whose order is the operator's.
    const bool is_well = peer->problem.empty() && peer->warnings.empty() && !peer->short_of_space && !peer->outdated;
    if (is_well && !shown->drained() && peer->version == kVersion && parts_.peers.IsLevel(card.id, now_))
      view_.equals.push_back(card.name);
    if (!peer->problem.empty()) Add("broker {}: {}", card.name, peer->problem);
    for (const std::string& warning : peer->warnings) Add("broker {}: {}", card.name, warning);
    if (peer->short_of_space) Add("the disk of broker {} is nearly full. Free some space", card.name);
    if (behind >= kFarBehind) {
      Add("broker {} is {} behind. If the replication lag grows, its disk or the network is too slow", card.name,
          Lasting(behind));
    }
    if (std::abs(peer->clock_ahead) >= kClocksApart) {
      Add("the clock of broker {} is {} {} the leader's, so scheduled tasks would shift by that much after a failover. "
          "Synchronize the clocks",
          card.name, Lasting(std::abs(peer->clock_ahead)), peer->clock_ahead > 0 ? "ahead of" : "behind");
    }
  }

  void AddLeadersProblems() {
    if (replica_.is_drained()) {
      Add("broker {} is drained, but remains the leader until another broker can take over", parts_.card.name);
    }
    if (found_.copies < parts_.options.copies) {
      Add("writes are acknowledged with {} of {} replicas{}. The number increases when another broker is in sync",
          found_.copies, parts_.options.copies, found_.copies == 1 ? ", so a single disk failure loses tasks" : "");
    }
    // Among few answers the slowest is that of etcd's first election.
    const auto& counts = view_.etcd.latency_counts;
    const bool has_many = std::accumulate(counts.begin(), counts.end(), uint64_t{0}) >= kEtcdAnswersKept;
    if (has_many && ToMicros(view_.etcd.latency_p99) >= failover_ / 3) {
      Add("etcd is slow ({} at p99), and every commit waits for it. Give it a dedicated disk",
          penstock::FormatDuration(view_.etcd.latency_p99));
    }
  }

  absl::Status Refusal() const {
    if (AnotherLeads(parts_, now_)) {
      const BrokerCard& leader = *found_.CardOf(found_.leader);
      return NotLeader(fmt::format("broker {} is not the leader; the leader is {} at {}", parts_.card.name, leader.name,
                                   leader.endpoint),
                       leader.endpoint);
    }
    return NotLeader(fmt::format("broker {}: {}", parts_.card.name,
                                 view_.problem.empty() ? "there is no leader at the moment" : view_.problem),
                     "");
  }

  template <class... Args>
  void Add(fmt::format_string<Args...> problem, Args&&... args) {
    out_.add_problems(fmt::format(problem, std::forward<Args>(args)...));
  }

  const MemberParts& parts_;
  const Span now_;
  const Span failover_;
  const std::string placement_;
  const Replica& replica_;
  const ClusterRecord& found_;
  const Replica::Trouble trouble_;
  ClusterView view_;
  v1::Cluster& out_ = view_.cluster;
};

}  // namespace

ClusterView Describe(const MemberParts& parts, Span now) { return Describer(parts, now).Run(); }

bool AnotherLeads(const MemberParts& parts, Span now) {
  const ClusterRecord& record = parts.replica.watch().found();
  return record.halt == Halt::kNone && record.leader != parts.card.id && record.CardOf(record.leader) != nullptr &&
         parts.moved_at != 0 && now - parts.moved_at < kSignOfLife;
}

CommitId LastAcknowledged(const Replica& replica) {
  const ClusterRecord& record = replica.watch().found();
  const LogPosition own = replica.position();
  const CommitId acknowledged = record.acknowledged.value_or(record.last);
  return HistoryContains(record, own) && acknowledged.sequence < own.commit.sequence ? acknowledged : own.commit;
}

std::string MissingCommits(const ClusterRecord& record, const EntryLog& log, uint64_t applied) {
  // What the log has beyond the store may be another leader's, if it is not of the record's epoch.
  const uint64_t has = log.last().epoch == record.last.epoch ? log.last().sequence : applied;
  const uint64_t first = std::min(has + 1, record.last.sequence);
  if (first == record.last.sequence) return "commit " + FormatCount(first);
  return fmt::format("commits {} to {}", FormatCount(first), FormatCount(record.last.sequence));
}

}  // namespace penstock::broker
