#include "broker/cluster/belonging.h"

#include <filesystem>
#include <utility>

#include "broker/cluster/store_contents.h"
#include "common/status.h"

namespace penstock::broker {

absl::StatusOr<Belonging> Belonging::Open(const ClusterFolder& folder, const StoreReader& store) {
  ASSIGN_OR_RETURN(ClusterRecord noted, folder.ReadRecord());
  const auto restored = ReadRestoreMark(std::filesystem::path(folder.path()).parent_path().string(), store);
  // A store that cannot be read is never taken for an unused one.
  const bool used = noted.cluster != 0 || restored.has_value() || IsUsed(store).value_or(true);
  return Belonging(folder, std::move(noted), used, restored);
}

absl::Status Belonging::Look(Replica& replica, bool fed) {
  const RecordWatch& watch = replica.watch();
  const EntryLog& log = replica.log();
  const ClusterRecord& record = watch.found();
  if (record.epoch == 0) return absl::OkStatus();
  if (record.halt != Halt::kNone) {
    const bool has_ended = record.halt == Halt::kEnded && IsOf(record) && noted_.halt != Halt::kEnded;
    return has_ended ? Note(record, replica) : absl::OkStatus();
  }
  if (replica.is_superseded()) {
    RETURN_IF_ERROR(folder_.ReplaceByEmptyStore(ClusterFolder::Replacement::kReset));
    return absl::AbortedError("its store has commits that a rebuild discarded, and is quarantined");
  }
  const bool fits = AreRelated(record, noted_) || fed || log.last().sequence == 0 || log.Has(record.last);
  if (!fits && !used()) {
    RETURN_IF_ERROR(folder_.ReplaceByEmptyStore(ClusterFolder::Replacement::kCatchUp));
    return absl::AbortedError("its store has no queues and is being replaced by the cluster's");
  }
  if (!fits || watch.state() != RecordWatch::State::kKnown) return absl::OkStatus();
  if (IsOf(record) && record.leader == noted_.leader && record.copies == noted_.copies &&
      record.placement == noted_.placement && record.brokers == noted_.brokers &&
      record.epoch_starts == noted_.epoch_starts && record.data_loss == noted_.data_loss &&
      record.drained == noted_.drained) {
    return absl::OkStatus();
  }
  return Note(record, replica);
}

absl::Status Belonging::Note(const ClusterRecord& record, Replica& replica) {
  noted_ = record;
  replica.SetNoted(noted_);
  return folder_.WriteRecord(noted_);
}

}  // namespace penstock::broker
