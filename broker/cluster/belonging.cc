#include "broker/cluster/belonging.h"

#include <utility>

#include "broker/cluster/store_contents.h"
#include "common/status.h"

namespace penstock::broker {

absl::StatusOr<Belonging> Belonging::Open(const ClusterFolder& folder, const StoreReader& store) {
  ASSIGN_OR_RETURN(ClusterRecord noted, folder.ReadRecord());
  ASSIGN_OR_RETURN(const bool used, IsUsed(store));
  return Belonging(folder, std::move(noted), used);
}

absl::Status Belonging::Look(const RecordWatch& watch, const EntryLog& log, bool fed) {
  const ClusterRecord& record = watch.found();
  if (record.epoch == 0) return absl::OkStatus();
  const bool fits = IsOf(record) || fed || log.last().sequence == 0 || log.Has(record.last);
  if (!fits && !used()) {
    RETURN_IF_ERROR(folder_.BeginCopy());
    RETURN_IF_ERROR(folder_.CompleteCopy());
    return absl::AbortedError("its store has no queue, and makes room for the cluster's");
  }
  if (!fits || watch.state() != RecordWatch::State::kKnown) return absl::OkStatus();
  if (IsOf(record) && record.leader == noted_.leader && record.copies == noted_.copies &&
      record.placement == noted_.placement && record.brokers == noted_.brokers) {
    return absl::OkStatus();
  }
  noted_ = record;
  return folder_.WriteRecord(noted_);
}

}  // namespace penstock::broker
