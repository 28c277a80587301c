#ifndef PENSTOCK_BROKER_CLUSTER_LINEAGE_H_
#define PENSTOCK_BROKER_CLUSTER_LINEAGE_H_

// Tells whether two brokers share one history of commits. Histories can diverge when etcd is restored to an old state.
// Both branches may then use the same epoch numbers, so a term is identified by its first commit.

#include <cstdint>
#include <string>
#include <vector>

#include "broker/cluster/messages.h"

namespace penstock::broker {

// Limits the record's size. Divergence before the oldest of these epochs is found only by the leader's log.
inline constexpr size_t kEpochStartsKept = 32;

// A commit and the term that made it.
struct LogPosition {
  CommitId commit;
  CommitId epoch_start = {};  // sequence 0: unknown
};

// The position of a commit of the history with these epoch starts.
LogPosition PositionOf(const CommitId& commit, const std::vector<CommitId>& epoch_starts);

// False if the history that ends with `last` is known to lack the commit.
bool HistoryContains(const std::vector<CommitId>& epoch_starts, const CommitId& last, const LogPosition& position);
inline bool HistoryContains(const ClusterRecord& record, const LogPosition& position) {
  return HistoryContains(record.epoch_starts, record.last, position);
}

// The starts of the last `count` epochs of a log, up to `sequence`. `noted` supplies those before the log's base.
std::vector<CommitId> EpochStartsOf(const EntryLog& log, uint64_t sequence, const std::vector<CommitId>& noted,
                                    size_t count = kEpochStartsKept);

// Makes `commit`, the successor of the record's last commit, the last. `acknowledges`: somebody will be told of it.
void AdvanceRecord(const CommitId& commit, bool acknowledges, ClusterRecord* record);

// Whether two records are of one cluster, or one continues the other.
bool AreRelated(const ClusterRecord& a, const ClusterRecord& b);

// The successor of `record` that no broker may claim.
ClusterRecord HaltedRecord(ClusterRecord record, Halt reason, const std::string& broker, const CommitId& at);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_LINEAGE_H_
