#include "broker/cluster/store_contents.h"

#include <optional>
#include <string>

#include "broker/storage/applied.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Calls `check` with the name in the key and the record, for all of the kind that `first` is of.
template <class Record, class Check>
absl::Status CheckAll(const StoreReader& store, const Keys& keys, const std::string& first, Check check,
                      Family family = Family::kMeta) {
  absl::Status status;
  RETURN_IF_ERROR(store.Scan(family, first, keys.Past(first[1]), [&](std::string_view key, std::string_view value) {
    const absl::StatusOr<Record> record = OpenRecord<Record>(key, value);
    status = record.ok() ? check(key.substr(2), *record) : record.status();
    return status.ok();
  }));
  return status;
}

}  // namespace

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

absl::Status CheckPlacement(const StoreReader& store, const Placement& placement, uint8_t partition) {
  if (!placement.divided() && partition == 0) return absl::OkStatus();
  const Keys keys(partition);
  const auto refuse = [](const std::string& what) {
    return absl::FailedPreconditionError(
        fmt::format("{}. Data cannot move between partitions: choose other patterns, or delete it while the brokers "
                    "run with the old cluster.partitions",
                    what));
  };
  const auto stays = [&](const std::string& what, const std::string& queue) {
    if (placement.Of(queue) == partition) return absl::OkStatus();
    return refuse(fmt::format("{} {} is in partition {}, and would belong to partition {}", what, queue, partition,
                              placement.Of(queue)));
  };
  RETURN_IF_ERROR(CheckAll<records::QueueRecord>(store, keys, keys.Queue(QueueId()), [&](auto, const auto& queue) {
    absl::Status status = stays("queue", queue.name());
    if (!queue.event_queue().empty()) status.Update(stays(queue.name() + "'s event queue", queue.event_queue()));
    return status;
  }));
  const auto cursor_stays = [&](std::string_view, const records::CursorRecord& cursor) {
    return stays(fmt::format("source cursor {} of queue", cursor.name()), cursor.queue());
  };
  RETURN_IF_ERROR(CheckAll<records::CursorRecord>(store, keys, keys.Cursor(""), cursor_stays, Family::kIndex));
  RETURN_IF_ERROR(
      CheckAll<records::ScheduleRecord>(store, keys, keys.Schedule(""), [&](auto name, const auto& schedule) {
        return stays(fmt::format("schedule {} of queue", name), schedule.task().queue());
      }));
  return CheckAll<records::ThrottleRecord>(store, keys, keys.Throttle(""), [&](auto name, const auto& throttle) {
    absl::Status status;
    if (throttle.queues().empty())
      status = refuse(fmt::format("throttle {} applies to all queues, but would cover only some", name));
    for (const std::string& queue : throttle.queues())
      status.Update(stays(fmt::format("throttle {} of queue", name), queue));
    return status;
  });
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
