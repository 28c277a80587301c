#include "broker/cluster/leave.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/time/clock.h"
#include "broker/cluster/addresses.h"
#include "broker/cluster/applier.h"
#include "broker/cluster/etcd_client.h"
#include "broker/cluster/lineage.h"
#include "broker/cluster/repair/verify_copy.h"
#include "broker/core/state/epochs.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "common/clock.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr int kEtcdAttempts = 10;
// A live leader changes the record several times within this time.
constexpr absl::Duration kLeaderSilence = absl::Milliseconds(1'500);

class BlockingEtcd {
 public:
  BlockingEtcd(const ClusterOptions& options, uint8_t partition, uint64_t last_cluster_id)
      : client_(options, partition, last_cluster_id, [this](RecordAnswer answer) {
          MutexLock lock(mu_);
          if (answer.number > answer_.number) answer_ = std::move(answer);
          answered_.Signal();
        }) {}

  absl::StatusOr<RecordAnswer> Transact(int64_t if_revision = 0, std::optional<ClusterRecord> change = {}) {
    const RecordRequest request{++requests_, if_revision, std::move(change)};
    for (int attempt = 0; attempt < kEtcdAttempts; ++attempt) {
      client_.Send(request);
      MutexLock lock(mu_);
      if (answer_.number != request.number) answered_.WaitFor(mu_, absl::Seconds(1));
      if (answer_.number == request.number) return answer_;
    }
    return absl::UnavailableError(
        fmt::format("etcd is not responding ({}). Start it; if it is permanently lost, add --ignore-etcd",
                    client_.figures().error));
  }

 private:
  uint64_t requests_ = 0;
  Mutex mu_;
  CondVar answered_;
  RecordAnswer answer_ ABSL_GUARDED_BY(mu_);
  EtcdClient client_;  // last, since it calls back until it is destroyed
};

absl::Status LossRefusal(const std::string& reason) {
  return absl::FailedPreconditionError(reason + "; to leave with this data anyway, add --accept-loss");
}

std::string LeaderName(const ClusterRecord& record) {
  const BrokerCard* const card = record.CardOf(record.leader);
  return card == nullptr ? "the last leader" : "broker " + card->name;
}

absl::Status CheckHasAllCommits(const ClusterRecord& record, const EntryLog& log) {
  if (record.halt == Halt::kEnded) {
    return LossRefusal(fmt::format("broker {} has already left the cluster with the same tasks", record.halted_by));
  }
  // At most one commit is in flight.
  if (record.epoch == 0 || record.halt != Halt::kNone || log.last().sequence > record.last.sequence + 1) {
    return LossRefusal(
        "the metadata in etcd is missing or outdated, so other brokers may have later commits. Check cluster.name, or "
        "start all brokers and run penstock cluster rebuild");
  }
  if (log.Has(record.last)) return absl::OkStatus();
  return LossRefusal(
      fmt::format("this broker lacks commit {}. Run the command on {}", record.last.sequence, LeaderName(record)));
}

// Returns the greatest epoch of the cluster.
absl::StatusOr<uint64_t> EndCluster(const LeaveRequest& request, const DataDir& data, uint8_t partition,
                                    const ClusterRecord& noted, const EntryLog& log) {
  if (request.ignore_etcd || (!request.cluster.on() && noted.cluster == 0)) return noted.epoch;
  if (!request.cluster.on()) {
    return absl::FailedPreconditionError(
        "cluster.etcd is not set, so the other brokers cannot be prevented from serving the same tasks. Run the "
        "command with the broker's configuration (--config); if etcd is permanently lost, add --ignore-etcd");
  }
  ASSIGN_OR_RETURN(const uint64_t last_cluster_id, ClusterFolder(data).ReadEtcdId());
  BlockingEtcd etcd(request.cluster, partition, last_cluster_id);
  ASSIGN_OR_RETURN(const RecordAnswer found, etcd.Transact());
  const ClusterRecord& record = found.revision == 0 ? noted : found.record;
  const uint64_t self = NameHash(data.instance());
  const bool is_own = AreRelated(record, noted) || (record.last.sequence > 0 && log.Has(record.last));
  if (!is_own || (record.halt == Halt::kEnded && record.life == self)) return record.epoch;

  absl::SleepFor(kLeaderSilence);
  const absl::Status still_runs =
      absl::FailedPreconditionError(fmt::format("the cluster is still running, with leader {}. Stop the followers, "
                                                "then the leader, and run the command on the leader",
                                                LeaderName(record)));
  ASSIGN_OR_RETURN(const RecordAnswer later, etcd.Transact());
  if (later.revision != found.revision) return still_runs;
  if (!request.accept_loss) RETURN_IF_ERROR(CheckHasAllCommits(found.record, log));

  ClusterRecord ended = HaltedRecord(record, Halt::kEnded, BrokerName(request.cluster), log.last());
  ended.life = self;
  // By the epoch, brokers that have seen the end recognize an older record.
  ended.epoch = std::max(record.epoch, log.last().epoch) + (record.halt == Halt::kEnded ? kRestoreLeap : 1);
  ASSIGN_OR_RETURN(const RecordAnswer changed, etcd.Transact(found.revision, ended));
  if (changed.record != ended) return still_runs;
  return ended.epoch;
}

absl::Status CheckIntact(const ClusterFolder& folder, const DataDir& data) {
  ASSIGN_OR_RETURN(const std::optional<std::string> mark, folder.ReadCorruptMark());
  absl::Status status =
      mark ? absl::DataLossError(*mark) : repair::VerifyCopy(data.db_path(), [] { return true; }).status();
  if (!repair::IsCorruption(status)) return status;
  if (!mark) RETURN_IF_ERROR(folder.MarkCorrupt(std::string(status.message())));
  return LossRefusal(
      fmt::format("the store is corrupt ({}). Start the cluster so that it is repaired", ToStd(status.message())));
}

}  // namespace

absl::StatusOr<uint64_t> LeaveCluster(const LeaveRequest& request) {
  // Open would create a directory at a mistyped path.
  RETURN_IF_ERROR(DataDir::OpenReadOnly(request.data_dir).status());
  ASSIGN_OR_RETURN(const auto data, DataDir::Open(request.data_dir));
  const ClusterFolder folder(*data);
  ASSIGN_OR_RETURN(const bool in_cluster, folder.Exists());
  if (!in_cluster) return absl::FailedPreconditionError(fmt::format("{} does not belong to a cluster", data->path()));
  RETURN_IF_ERROR(folder.Prepare());
  ASSIGN_OR_RETURN(const ClusterRecord noted, folder.ReadRecord());
  ASSIGN_OR_RETURN(const bool has_record_file, folder.HasRecordFile());
  if (!request.accept_loss && has_record_file && noted.cluster == 0) {
    return LossRefusal("the file cluster/RECORD is corrupt. Start the cluster so that it is rewritten");
  }
  if (!request.accept_loss && noted.cluster != 0) RETURN_IF_ERROR(CheckIntact(folder, *data));
  ASSIGN_OR_RETURN(
      const auto store,
      OpenRocksDbStore({.path = data->db_path(), .keep_logs_seconds = request.keep_logs_seconds, .compactions = false},
                       nullptr));
  ASSIGN_OR_RETURN(const std::optional<uint8_t> stored_partition, PartitionOf(*store));
  const uint8_t partition = stored_partition.value_or(0);
  repair::Integrity integrity;
  ASSIGN_OR_RETURN(const auto applier, Applier::Open(folder, *store, integrity, 0));
  ASSIGN_OR_RETURN(const uint64_t seen_epoch, EndCluster(request, *data, partition, noted, applier->log()));

  // The last commit may not count, but nobody was told that it failed.
  const uint64_t last = applier->log().last().sequence;
  while (applier->applied() < last) RETURN_IF_ERROR(applier->Apply(last));
  // As after a restore, so that task ids and tokens differ from any that the other brokers could issue.
  ASSIGN_OR_RETURN(Applied applied, ReadApplied(*store, partition));
  applied.epoch = EpochOfRestore(ToMicros(WallNow()), request.numbers_begin, std::max(applied.epoch, seen_epoch));
  CommitBatch batch;
  if (last > 0) batch.Put(Family::kMeta, AppliedKey(partition), EncodeApplied(AppliedKey(partition), applied));
  RETURN_IF_ERROR(store->Commit(batch, /*sync=*/true));
  RETURN_IF_ERROR(folder.Remove());
  return last;
}

}  // namespace penstock::broker
