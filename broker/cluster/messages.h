#ifndef PENSTOCK_BROKER_CLUSTER_MESSAGES_H_
#define PENSTOCK_BROKER_CLUSTER_MESSAGES_H_

// What brokers tell each other and etcd. Any message may be late, lost, repeated, or overtaken by another.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "broker/cluster/entry_log.h"
#include "common/ids.h"

namespace penstock::broker {

// Belongs to a data folder: a broker with a new disk is a new broker.
using BrokerId = Id<struct BrokerIdTag>;

// How people and other brokers know a broker.
struct BrokerCard {
  BrokerId id;
  std::string name;
  std::string address;    // of its port for brokers
  std::string endpoint;   // of its API
  std::string zone = {};  // empty: unknown

  friend bool operator==(const BrokerCard&, const BrokerCard&) = default;
};

// What a broker knows about its own store, best first.
enum class StoreHealth : uint8_t {
  kIntact,
  kCorrupt,   // parts of it cannot be read
  kUnusable,  // it cannot be opened or written; the broker keeps only its log
};

// Why no broker may lead until an operator replaces the record.
enum class Halt : uint8_t {
  kNone,
  kRolledBack,  // etcd was restored to an old state
  kRecordLost,  // etcd had no record
  kEnded,       // a broker left the cluster with the data
};

// All that etcd knows of a partition.
struct ClusterRecord {
  uint64_t epoch = 0;
  BrokerId leader;
  uint64_t life = 0;                // a random number of the leader's process
  uint32_t format = 0;              // of the data that the leader writes
  CommitId last;                    // the last commit that counts
  std::vector<BrokerId> holders;    // who has it on disk
  uint32_t copies = 1;              // how many holders a commit needs
  uint64_t beat = 0;                // counts the changes of an epoch
  uint64_t cluster = 0;             // a random number, drawn when the cluster is begun
  std::vector<BrokerCard> brokers;  // all that were not forgotten
  std::string placement;            // Placement::text when the cluster was begun
  // The first commit of each recent epoch, oldest first (lineage.h).
  std::vector<CommitId> epoch_starts = {};
  // The last commit that answered a caller or a worker. Absent: `last`.
  std::optional<CommitId> acknowledged = {};
  uint64_t previous_cluster = 0;   // the cluster that this one continues without loss
  uint64_t superseded_before = 0;  // an operator discarded the diverging commits of all earlier epochs
  bool data_loss = false;          // a leader skipped records that no replica could read
  Halt halt = Halt::kNone;
  std::string halted_by = {};  // a broker's name
  CommitId halted_at = {};     // a commit that this broker knows to count, and that the record lacks
  // Brokers that lead only if no other can. These are names, so that a drain outlasts the replacement of a disk.
  std::set<std::string> drained = {};

  // Null: there is none.
  const BrokerCard* CardOf(BrokerId id) const {
    for (const BrokerCard& card : brokers) {
      if (card.id == id) return &card;
    }
    return nullptr;
  }

  bool IsDrained(BrokerId id) const {
    const BrokerCard* const card = CardOf(id);
    return card != nullptr && drained.contains(card->name);
  }

  // Grows with every change. etcd's revisions do not, when etcd is restored or replaced.
  std::pair<uint64_t, uint64_t> version() const { return {epoch, beat}; }
  friend bool operator==(const ClusterRecord&, const ClusterRecord&) = default;
};

// etcd's one operation: put `change` if the record's revision is `if_revision`, and tell the record. A request without
// a change is a transaction too, because a paused member of etcd may answer a read with an old record.
struct RecordRequest {
  uint64_t number = 0;  // stays the same when the request is repeated
  int64_t if_revision = 0;
  std::optional<ClusterRecord> change;
  bool read_only = false;  // a linearizable read instead, which costs etcd no disk sync (rule 9)
};

// The record after the operation. A change has succeeded if the record equals it.
struct RecordAnswer {
  uint64_t number = 0;
  int64_t revision = 0;  // 0: there is no record
  ClusterRecord record;
};

// From the leader to a follower.
struct Entries {
  BrokerId to;
  uint64_t epoch = 0;
  uint64_t round = 0;  // see Progress::missing
  CommitId before;     // the leader's commit before these entries
  std::vector<Entry> entries;
  uint64_t counted = 0;    // commits up to this sequence count
  bool take_over = false;  // the leader has resigned in favour of this follower
};

// From a follower to the leader, also as a greeting and as a sign of life.
struct Progress {
  BrokerId to;
  BrokerId from;
  uint64_t epoch = 0;
  CommitId synced;
  CommitId counted;  // the last synced commit of which the follower knows that it counts
  // Not 0: entries of this round did not fit its log. The leader goes back once for a round, however many did not.
  uint64_t missing = 0;
  StoreHealth health = StoreHealth::kIntact;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_MESSAGES_H_
