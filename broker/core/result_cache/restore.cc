#include "broker/core/result_cache/restore.h"

#include <string_view>

#include "broker/core/state/checkpoint.h"
#include "broker/storage/records.h"
#include "common/status.h"

namespace penstock::broker::result_cache {

// Corrupt records are skipped here; the verification after the restore reports them.
absl::Status InvalidateRestored(const StoreReader& store, const Keys& keys, CommitBatch* batch) {
  const auto visit_queue = [&](std::string_view key, std::string_view value) -> absl::Status {
    auto queue = OpenRecord<records::QueueRecord>(key, value);
    if (!queue.ok()) return absl::OkStatus();
    bool has_entry = false;
    const auto visit_entry = [&](std::string_view entry_key, std::string_view entry_value) {
      const auto entry = OpenRecord<records::CacheRecord>(entry_key, entry_value);
      has_entry = entry.ok() && entry->generation() == queue->cache_generation();
      return !has_entry;
    };
    const uint32_t id = Decoder(key.substr(2)).Big32();
    RETURN_IF_ERROR(
        store.Scan(Family::kIndex, keys.Cache(QueueId(id), ""), keys.Cache(QueueId(id + 1), ""), visit_entry));
    if (!has_entry) return absl::OkStatus();
    queue->set_cache_generation(queue->cache_generation() + 1);
    batch->Put(Family::kMeta, key, SealRecord(key, *queue));
    return absl::OkStatus();
  };
  return ScanEach(store, Family::kMeta, keys.First('q'), keys.Past('q'), visit_queue);
}

}  // namespace penstock::broker::result_cache
