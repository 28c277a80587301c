#include "broker/cluster/lineage.h"

#include <algorithm>

namespace penstock::broker {

LogPosition PositionOf(const CommitId& commit, const std::vector<CommitId>& epoch_starts) {
  const auto start = std::find_if(epoch_starts.rbegin(), epoch_starts.rend(),
                                  [&](const CommitId& id) { return id.sequence <= commit.sequence; });
  return {commit, start == epoch_starts.rend() ? CommitId() : *start};
}

bool HistoryContains(const std::vector<CommitId>& epoch_starts, const CommitId& last, const LogPosition& position) {
  const CommitId& commit = position.commit;
  if (commit.sequence >= last.sequence) return commit == last;
  if (commit.epoch > last.epoch) return false;
  const CommitId start = PositionOf(commit, epoch_starts).epoch_start;
  if (start.sequence == 0) return epoch_starts.empty() || commit.epoch < epoch_starts.front().epoch;
  return start.epoch == commit.epoch && (position.epoch_start.sequence == 0 || position.epoch_start == start);
}

std::vector<CommitId> EpochStartsOf(const EntryLog& log, uint64_t sequence, const std::vector<CommitId>& noted,
                                    size_t count) {
  const CommitId base = log.base();
  std::vector<CommitId> starts;
  while (starts.size() < count && log.At(sequence).epoch != base.epoch) {
    const uint64_t epoch = log.At(sequence).epoch;
    uint64_t before = base.sequence;
    while (before + 1 < sequence) {
      const uint64_t middle = before + (sequence - before) / 2;
      (log.At(middle).epoch == epoch ? sequence : before) = middle;
    }
    starts.push_back(log.At(sequence--));
  }
  // The list must have no gap, so the noted starts count only if they reach the base.
  auto older = std::find_if(noted.rbegin(), noted.rend(), [&](const CommitId& id) { return id.epoch == base.epoch; });
  for (; older != noted.rend() && starts.size() < count; ++older) starts.push_back(*older);
  std::reverse(starts.begin(), starts.end());
  return starts;
}

void AdvanceRecord(const CommitId& commit, bool acknowledges, ClusterRecord* record) {
  if (commit.epoch != record->last.epoch) record->epoch_starts.push_back(commit);
  if (record->epoch_starts.size() > kEpochStartsKept) record->epoch_starts.erase(record->epoch_starts.begin());
  record->acknowledged = acknowledges ? std::nullopt : std::optional(record->acknowledged.value_or(record->last));
  record->last = commit;
}

bool AreRelated(const ClusterRecord& a, const ClusterRecord& b) {
  if (a.cluster == 0 || b.cluster == 0) return false;
  return a.cluster == b.cluster || a.cluster == b.previous_cluster || a.previous_cluster == b.cluster;
}

ClusterRecord HaltedRecord(ClusterRecord record, Halt reason, const std::string& broker, const CommitId& at) {
  ++record.beat;
  // Versions that do not know `halt` refuse to claim a record of a newer format.
  record.format = UINT32_MAX;
  record.halt = reason;
  record.halted_by = broker;
  record.halted_at = at;
  return record;
}

}  // namespace penstock::broker
