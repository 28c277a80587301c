#ifndef PENSTOCK_BROKER_CLUSTER_CLUSTER_FOLDER_H_
#define PENSTOCK_BROKER_CLUSTER_CLUSTER_FOLDER_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "broker/cluster/messages.h"
#include "broker/storage/disk/data_dir.h"

namespace penstock::broker {

// The folder cluster/ in a data folder. Errors are those of storage/disk/storage_files.h.
//
//   log/       log_files.h
//   RECORD     an older record of the cluster that the data belong to: it names the brokers when etcd cannot
//   ETCD       the id of the etcd cluster that this broker last used
//   incoming/  a copy of the leader's store that is not whole yet
//   complete/  the same once it is; it replaces db/ when the store is opened next
//   repaired/, reset/  like complete/; see Replacement
//   discarded/ the former log/; db/ is deleted with it when the store is opened next
//   CORRUPT    db/ is corrupt; the file has the finding
//   quarantine/  the store that was replaced last by repaired/ or reset/
//   COMPACTED  the last forced compaction that has covered the files outside db/
//   outgoing/  hard links to the files of the store, while a copy is sent
class ClusterFolder {
 public:
  // What happens to the old store and log when a copy replaces them.
  enum class Replacement : uint8_t {
    kCatchUp,  // both are deleted
    kRepair,   // the store is quarantined; the log stays, since it may have later commits than the copy
    kReset,    // both are quarantined
  };

  explicit ClusterFolder(const DataDir& data) : path_(data.path() + "/cluster"), db_path_(data.db_path()) {}

  // Whether a broker of a cluster has used the data folder.
  absl::StatusOr<bool> Exists() const;
  // Makes what is missing, finishes a copy, and removes what others have left. REQUIRES: the store is closed.
  absl::Status Prepare() const;
  absl::Status Remove() const;

  // A default record if the data belong to no cluster yet.
  absl::StatusOr<ClusterRecord> ReadRecord() const;
  absl::StatusOr<bool> HasRecordFile() const;
  absl::Status WriteRecord(const ClusterRecord& record) const;

  // Makes incoming/ anew, empty.
  absl::Status BeginCopy() const;
  // REQUIRES: the files of incoming/ are synced.
  absl::Status CompleteCopy(Replacement replacement) const;
  absl::Status ReplaceByEmptyStore(Replacement replacement) const;
  // Makes Prepare delete the store and the log. This needs no free space. REQUIRES: the log is not used afterwards.
  absl::Status DiscardStore() const;
  // Estimates, since files come and go.
  uint64_t StoreBytes() const;
  // What DiscardStore frees. The store's write-ahead logs do not count, because they are retained.
  uint64_t DiscardableBytes() const;
  // Whether Prepare will replace or delete the store.
  absl::StatusOr<bool> HasCompleteCopy() const;

  // 0: unknown.
  absl::StatusOr<uint64_t> ReadEtcdId() const;
  absl::Status WriteEtcdId(uint64_t id) const;

  absl::Status MarkCorrupt(const std::string& cause) const;
  // The cause; absent if the store is not marked.
  absl::StatusOr<std::optional<std::string>> ReadCorruptMark() const;
  // For the status; empty if nothing is quarantined.
  std::string QuarantineNotice() const;
  // Deletes a quarantined corrupt store. A diverged one stays, since no replica has its commits.
  absl::Status FreeQuarantine() const;

  const std::string& path() const { return path_; }
  std::string log_path() const { return path_ + "/log"; }
  std::string incoming_path() const { return path_ + "/incoming"; }
  std::string outgoing_path() const { return path_ + "/outgoing"; }
  std::string quarantine_path() const { return path_ + "/quarantine"; }

 private:
  std::string CopyPath(Replacement replacement) const;
  std::string discarded_path() const { return path_ + "/discarded"; }
  // These can be repeated after a crash at any step.
  absl::Status InstallCopy(Replacement replacement) const;
  absl::Status FinishDiscard() const;

  const std::string path_;
  const std::string db_path_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_CLUSTER_FOLDER_H_
