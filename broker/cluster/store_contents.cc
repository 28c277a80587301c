#include "broker/cluster/store_contents.h"

#include <optional>
#include <string>

#include "broker/storage/applied.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/keys.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {

absl::StatusOr<bool> IsUsed(const StoreReader& store) {
  ASSIGN_OR_RETURN(const std::optional<uint8_t> partition, PartitionOf(store));
  const Keys keys(partition.value_or(0));
  bool used = false;
  const auto note = [&](std::string_view, std::string_view) {
    used = true;
    return false;
  };
  RETURN_IF_ERROR(store.Scan(Family::kIndex, keys.First('K'), keys.Past('K'), note));
  for (const std::string& first : {keys.Queue(QueueId()), keys.Schedule(""), keys.Throttle("")}) {
    RETURN_IF_ERROR(store.Scan(Family::kMeta, first, keys.Past(first[1]), note));
  }
  return used;
}

absl::Status CheckRemovedPartitions(const std::string& data_dir, const std::string& before, const Placement& after) {
  ASSIGN_OR_RETURN(const Placement old_placement, Placement::Parse(before));
  for (size_t partition = after.partitions(); partition < old_placement.partitions(); ++partition) {
    const std::string path = FolderOfPartition(data_dir, partition);
    ASSIGN_OR_RETURN(const bool exists, FileExists(path));
    if (exists) continue;
    return absl::FailedPreconditionError(
        fmt::format("partition {} would be removed, and may still have tasks: {} is missing. Put it back; or, to "
                    "discard its tasks, add --accept-loss --partition 0",
                    partition, path));
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker
