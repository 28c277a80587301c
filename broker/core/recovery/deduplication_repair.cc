#include "broker/core/recovery/deduplication_repair.h"

#include <string_view>

#include "broker/storage/records.h"
#include "common/status.h"

namespace penstock::broker {

void DeduplicationRepair::NoteTask(const Lifecycle::StoredTask& task) {
  const SlotExtras& extras = task.extras();
  if (extras.unique_key.empty()) return;
  // It may have given the key up.
  const bool had =
      copier_.known().state.FindLease(task.id) != nullptr || (task.record && Lifecycle::WasHandedOut(*task.record));
  if (extras.unique_waiting && had) return;
  records::UniqueRecord& record = unique_[new_.keys.Unique(task.lane.queue, extras.unique_key)];
  record.set_task_id(task.id.value());
  record.set_until(extras.unique_window > 0 ? task.block->create_time() + extras.unique_window : 0);
  if (extras.unique_window == 0) holders_.insert(task.id);
}

absl::Status DeduplicationRepair::Save() {
  RETURN_IF_ERROR(
      copier_.EachOf(Family::kIndex, 'U', [&](std::string_view key, std::string_view value) -> absl::Status {
        ASSIGN_OR_RETURN(const records::UniqueRecord record, OpenRecord<records::UniqueRecord>(key, value));
        if (record.released()) {
          if (supersedable_.contains(TaskId(record.task_id()))) unique_.try_emplace(std::string(key), record);
          return absl::OkStatus();
        }
        // Without a window the key is its living task's.
        if (record.until() != 0 || holders_.contains(TaskId(record.task_id()))) unique_[std::string(key)] = record;
        return absl::OkStatus();
      }));
  for (const auto& [key, record] : unique_) {
    if (record.until() != 0) ForgetLater(record.until(), key);
    new_.Put(Family::kIndex, key, record);
    RETURN_IF_ERROR(copier_.FlushIfFull());
  }
  return copier_.EachOf(Family::kIndex, 'Q', [&](std::string_view key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(const records::RequestRecord record, OpenRecord<records::RequestRecord>(key, value));
    ForgetLater(record.until(), std::string(key));
    for (const auto& run : record.runs()) {
      if (run.duplicate()) continue;  // another request made them
      for (uint32_t i = 0; i < run.count(); ++i) enqueued_.insert(TaskId(run.first_task_id() + i));
    }
    new_.commit.Put(Family::kIndex, key, value);
    return absl::OkStatus();
  });
}

}  // namespace penstock::broker
