#include "broker/offline/pause_work.h"

#include <string_view>

#include "broker/core/state/checkpoint.h"
#include "broker/model/queue_settings.h"
#include "broker/storage/records.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

void MarkPaused(records::QueueRecord* queue) {
  queue->set_paused(true);
  for (records::QueueRecord::Pause& pause : *queue->mutable_pauses()) {
    if (static_cast<CoolScope>(pause.scope()) == CoolScope::kQueue) pause.clear_until();
  }
}

void MarkPaused(records::ScheduleProgressRecord* schedule) {
  schedule->set_paused(true);
  schedule->clear_next_time();
}

template <class Record>
absl::Status PauseEach(const StoreReader& store, const Keys& keys, char kind, CommitBatch* batch) {
  const auto pause = [batch](std::string_view key, std::string_view value) {
    if (absl::StatusOr<Record> record = OpenRecord<Record>(key, value); record.ok()) {
      MarkPaused(&*record);
      batch->Put(Family::kMeta, key, SealRecord(key, *record));
    }
    return absl::OkStatus();
  };
  return ScanEach(store, Family::kMeta, keys.First(kind), keys.Past(kind), pause);
}

}  // namespace

absl::Status PauseQueuesAndSchedules(const Keys& keys, Store& store) {
  CommitBatch batch;
  RETURN_IF_ERROR(PauseEach<records::QueueRecord>(store, keys, 'q', &batch));
  RETURN_IF_ERROR(PauseEach<records::ScheduleProgressRecord>(store, keys, 'n', &batch));
  return store.Commit(batch, /*sync=*/true);
}

}  // namespace penstock::broker
