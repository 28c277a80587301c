#ifndef PENSTOCK_BROKER_CLUSTER_REPLICA_H_
#define PENSTOCK_BROKER_CLUSTER_REPLICA_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "broker/cluster/entry_log.h"
#include "broker/cluster/followers.h"
#include "broker/cluster/messages.h"
#include "broker/cluster/record_watch.h"
#include "broker/model/types.h"

namespace penstock::broker {

// The decisions of one broker for one partition: who leads, and which commits count. README.md has the rules, to
// which the comments refer. It has no thread, clock or network. Its owner tells it what happened, and calls Step after
// that and at least every kStepEvery. Then the owner sends the output, syncs the log, and applies the log to the store
// up to applicable(). Times are elapsed time.
class Replica {
 public:
  static constexpr Span kStepEvery = 50 * kMilli;

  struct Options {
    BrokerId self;
    BrokerCard card;        // of self
    uint64_t life = 0;      // drawn anew by every process (rule 6)
    uint32_t format = 0;    // of the data that this broker writes; it reads the older ones
    std::string placement;  // it leads only a cluster that was begun with the same
    uint32_t copies = 2;    // of a commit, once there are so many brokers
    Span beat_every = 250 * kMilli;
    Span repeat_after = 500 * kMilli;  // a request that etcd has not answered
    // For how long the record has to stand still before a follower claims, and how long if the leader's port is closed.
    Span failover_after = 1'500 * kMilli;
    Span failover_if_gone = 500 * kMilli;
    // Reads confirm leadership for this long after the start of a successful write. At most failover_if_gone (rule 9).
    Span read_window = failover_if_gone;
    Span claims_apart = 300 * kMilli;
    Followers::Limits sending;
  };
  struct Output {
    std::vector<RecordRequest> requests;
    std::vector<Entries> entries;
    std::optional<Progress> progress;
  };
  // Why no commit counts now, as far as this broker can tell.
  enum class Trouble : uint8_t {
    kNone,
    kNoEtcd,
    kNoRecord,      // the cluster was not begun, or etcd lost its data
    kRecordBehind,  // see RecordWatch::State::kBehind
    kNoCopy,        // it leads, and too few disks take its commit
    kNoLastCommit,  // nobody leads, and it lacks the last commit
    kNewerFormat,   // nobody leads, and it cannot read the data
  };

  // `applied`: the sequence of the store. REQUIRES: the log has that commit, and is synced.
  Replica(const Options& options, EntryLog& log, uint64_t applied, Span now);

  // `least_epoch`: a claim takes at least this epoch (core/state/epochs.h).
  Output Step(Span now, uint64_t least_epoch);

  // --- what happened ---
  void OnAnswer(const RecordAnswer& answer, Span now);
  void OnEntries(const Entries& message, Span now);
  void OnProgress(const Progress& progress, Span now);
  // A sync has ended that began when this was the log's last commit.
  void OnSynced(const CommitId& last, Span now);
  // The connection to this broker was reset, and its port refuses a new one.
  void OnGone(BrokerId broker);
  // A follower has commits that count and that the leader of this epoch lacks.
  void OnStaleEpoch(uint64_t epoch, Span now);
  // The process is stopping, and would start no engine.
  void StopClaiming() { claims_ = false; }
  void SetHealth(StoreHealth health) { health_ = health; }
  // The record that this broker keeps on its disk. Without one it never halts a cluster.
  void SetNoted(const ClusterRecord& noted);

  // --- of the leader; REQUIRES: led_epoch() != 0 and !waits() ---
  // The commit counts if waits() becomes false while led_epoch() stays. Otherwise its outcome is unknown.
  // REQUIRES: it is of this epoch, and follows the log's last.
  // `acknowledges`: a caller or a worker will be told of it.
  void Commit(const Entry& entry, Span now, bool acknowledges = true);
  // The same without a commit: it shows that this broker still led at some time after the call.
  void Confirm(Span now);
  // Resigns in favour of a follower, or of any if `to` is empty. False: no such follower is level, and it leads on.
  bool HandOver(BrokerId to, Span now);

  // Ends the term and claims the next at once, for an engine that has to begin anew.
  void Renew(Span now);

  // --- of the leader, also while it waits; the next change of the record tells of them ---
  // The card takes the place of any with its name or its id.
  void Meet(const BrokerCard& card);
  void Forget(BrokerId broker);
  // Commits count with so many copies, until more followers are level.
  void LowerCopies(uint32_t copies);
  void SetDrained(const std::string& name, bool drained);
  // A claim keeps the record's format. The leader may commit only once the record has its own.
  void RaiseFormat(Span now);
  void SetDataLoss(bool data_loss) { term_->data_loss = data_loss; }

  // --- of operators ---
  // Makes the first record, by which this broker's data are the cluster's. False: etcd did not say that there is none.
  bool Begin(uint64_t least_epoch, Span now);
  // Replaces what etcd has by a record of all that is in this broker's log, with the cluster, the copies and the
  // brokers of `origin`. Commits that the log lacks are lost. False: it leads or claims, or etcd has not answered yet.
  bool BeginAnew(uint64_t least_epoch, Span now, const ClusterRecord& origin);

  // 0: it follows.
  uint64_t led_epoch() const { return term_ ? watch_.record().epoch : 0; }
  bool waits() const { return term_ && term_->wait != Wait::kNothing; }
  // Rule 5: commits up to this sequence may go into the store.
  uint64_t applicable() const { return std::min(counted_, synced_); }
  Trouble trouble(Span now) const;
  // Whether kNoEtcd says nothing about etcd, because this broker was not running for enough of that time.
  bool was_stalled(Span now) const;
  const ClusterRecord& record() const { return watch_.record(); }
  const RecordWatch& watch() const { return watch_; }
  uint64_t synced() const { return synced_; }
  // Null: it does not lead, or the broker has not reported in this term.
  const Followers::Follower* follower(BrokerId id) const;
  // REQUIRES: it leads.
  const std::vector<BrokerCard>& brokers() const { return term_->brokers; }
  bool is_drained() const { return record().drained.contains(options_.card.name); }
  bool claims() const { return claims_; }
  const Options& options() const { return options_; }
  const EntryLog& log() const { return log_; }
  // The last commit of the log that is known to count.
  LogPosition position() const;
  std::vector<CommitId> epoch_starts() const { return EpochStartsOf(log_, synced_, noted_.epoch_starts); }
  // The record in etcd is missing or older than this broker's data, and does not say so yet.
  bool sees_rollback() const;
  // The log has commits that an operator has discarded. The owner must replace store and log.
  bool is_superseded() const;

 private:
  enum class Wait : uint8_t {
    kNothing,
    kRead,    // or the next heartbeat, if the read is lost
    kCopies,  // or the change before, which was under way already
    kRecord,
  };
  struct Term {
    Followers followers;
    std::vector<BrokerCard> brokers;
    uint32_t copies = 1;
    Span beat_at = 0;
    Wait wait = Wait::kNothing;
    Span waits_since = 0;
    bool has_committed = false;
    bool acknowledges = true;  // of the commit that waits
    bool data_loss = false;
    std::set<std::string> drained = {};
    uint32_t format = 0;
    Span write_started = 0;  // of the latest change of the record
    Span read_window_end = 0;
    uint64_t read_request = 0;  // the only read that may end the current wait; 0: none
    uint64_t read_beat = 0;     // the record's when that read started
  };

  RecordWatch::Floor floor() const { return {epoch_, position()}; }
  // The last commit that this broker knows to count, if the record lacks it and no operator has discarded it; otherwise
  // empty.
  CommitId MissingFrom(const ClusterRecord& record) const;
  // The time since etcd's last answer that was spent in long gaps between steps.
  Span StalledFor(Span now) const;
  void HaltCluster(Span now);
  bool HearsFollower(Span now) const;
  // Rule 7: a corrupt follower is no copy for an intact leader.
  StoreHealth WorstHolder() const { return health_ == StoreHealth::kIntact ? health_ : StoreHealth::kUnusable; }
  void AwaitWrite(Span now);
  void OnRead(const ClusterRecord& found, Span now);
  void Lead(Span now);
  // The leader and the followers that have its last commit on disk.
  std::vector<BrokerId> Holders() const;
  void Follow(Span now);
  bool HasLastCommit() const { return log_.Has(record().last) && synced_ >= record().last.sequence; }
  // For how long the record has to stand still before this broker claims.
  Span Patience() const;
  void Claim(ClusterRecord claim, uint64_t least_epoch, Span now);
  void BeginTerm(Span now);
  void EndTerm(Span now);
  void CutAfter(uint64_t sequence);

  const Options options_;
  EntryLog& log_;
  RecordWatch watch_;
  uint64_t epoch_;    // the newest that it knows of
  uint64_t counted_;  // the log's commits up to here count
  uint64_t synced_;
  std::optional<Term> term_;
  Output output_;
  ClusterRecord noted_;
  StoreHealth health_ = StoreHealth::kIntact;
  uint64_t stale_epoch_ = 0;
  bool claims_ = true;

  Span answered_;  // when etcd last did
  Span stepped_at_;
  Span stalled_for_ = 0;  // as of the last step
  Span poll_at_ = 0;
  Span report_at_ = 0;
  uint64_t missing_ = 0;  // for the next Progress
  // From then on the record has not changed, no entry has come, and etcd has answered all the while.
  Span still_since_;
  Span still_for_ = 0;       // as of the last answer
  uint64_t gone_epoch_ = 0;  // the epoch whose leader has closed its port
  uint64_t invited_by_ = 0;  // the epoch whose leader resigned in this broker's favour
  int idle_terms_ = 0;       // terms of this broker since any leader's commit last counted
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_REPLICA_H_
