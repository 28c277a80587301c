#ifndef PENSTOCK_BROKER_CLUSTER_BELONGING_H_
#define PENSTOCK_BROKER_CLUSTER_BELONGING_H_

#include <optional>

#include "absl/status/statusor.h"
#include "broker/cluster/cluster_folder.h"
#include "broker/cluster/replica.h"
#include "broker/storage/disk/restore_mark.h"
#include "broker/storage/store.h"

namespace penstock::broker {

// Whose data a broker has. It keeps a broker with data of its own from being overwritten by a cluster's. One thread.
class Belonging {
 public:
  // `folder` outlives it.
  static absl::StatusOr<Belonging> Open(const ClusterFolder& folder, const StoreReader& store);

  // Notes the cluster as soon as the log is known to be a part of the cluster's. `fed`: a leader's entries fit it.
  // Aborted: the data are of no use to anybody, and the store is empty when it is opened next.
  absl::Status Look(Replica& replica, bool fed);

  bool IsOf(const ClusterRecord& record) const { return record.cluster != 0 && record.cluster == noted_.cluster; }
  // The record as it was when its cluster, leader, epochs, copies or brokers last changed.
  const ClusterRecord& noted() const { return noted_; }
  bool used() const { return used_ || noted_.cluster != 0; }
  // Set if the data comes from a restore and belongs to no cluster yet.
  std::optional<RestoreMark> restored() const { return noted_.cluster == 0 ? restored_ : std::nullopt; }

 private:
  Belonging(const ClusterFolder& folder, ClusterRecord noted, bool used, std::optional<RestoreMark> restored)
      : folder_(folder), noted_(std::move(noted)), used_(used), restored_(restored) {}

  absl::Status Note(const ClusterRecord& record, Replica& replica);

  const ClusterFolder& folder_;
  ClusterRecord noted_;
  const bool used_;
  const std::optional<RestoreMark> restored_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_BELONGING_H_
