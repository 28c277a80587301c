#ifndef PENSTOCK_BROKER_CLUSTER_CLUSTER_FOLDER_H_
#define PENSTOCK_BROKER_CLUSTER_CLUSTER_FOLDER_H_

#include <string>

#include "absl/status/statusor.h"
#include "broker/cluster/messages.h"
#include "broker/storage/disk/data_dir.h"

namespace penstock::broker {

// The folder cluster/ in a data folder. Errors are those of storage/disk/storage_files.h.
//
//   log/       log_files.h
//   RECORD     an older record of the cluster that the data belong to: it names the brokers when etcd cannot
//   incoming/  a copy of the leader's store that is not whole yet
//   complete/  the same once it is; it replaces db/ when the store is opened next
//   outgoing/  hard links to the files of the store, while a copy is sent
class ClusterFolder {
 public:
  explicit ClusterFolder(const DataDir& data) : path_(data.path() + "/cluster"), db_path_(data.db_path()) {}

  // Whether a broker of a cluster has used the data folder.
  absl::StatusOr<bool> Exists() const;
  // Makes what is missing, finishes a copy, and removes what others have left. REQUIRES: the store is closed.
  absl::Status Prepare() const;
  absl::Status Remove() const;

  // A default record if the data belong to no cluster yet.
  absl::StatusOr<ClusterRecord> ReadRecord() const;
  absl::Status WriteRecord(const ClusterRecord& record) const;

  // Makes incoming/ anew, empty.
  absl::Status BeginCopy() const;
  // REQUIRES: the files of incoming/ are synced.
  absl::Status CompleteCopy() const;

  std::string log_path() const { return path_ + "/log"; }
  std::string incoming_path() const { return path_ + "/incoming"; }
  std::string outgoing_path() const { return path_ + "/outgoing"; }

 private:
  const std::string path_;
  const std::string db_path_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_CLUSTER_FOLDER_H_
