#include "broker/compaction/tables.h"

#include <vector>

#include "broker/storage/disk/bounded_compaction.h"
#include "common/status.h"
#include "rocksdb/db.h"
#include "rocksdb/metadata.h"

namespace penstock::broker::compaction {
namespace {

// Whether every file with writes up to `sequence` is in the last level. REQUIRES: that level is not empty.
bool HasReachedLastLevel(const std::vector<rocksdb::LevelMetaData>& levels, uint64_t sequence) {
  for (const rocksdb::LevelMetaData& level : levels) {
    if (level.level > 0 && &level == &levels.back()) break;
    for (const rocksdb::SstFileMetaData& file : level.files) {
      if (file.smallest_seqno <= sequence) return false;
    }
  }
  return true;
}

}  // namespace

absl::Status RewriteTables(const RocksDbView& store, size_t family, uint64_t sequence,
                           const std::atomic<bool>& stopped) {
  rocksdb::ColumnFamilyMetaData meta;
  while (true) {
    store.db->GetColumnFamilyMetaData(store.families[family], &meta);
    while (!meta.levels.empty() && meta.levels.back().files.empty()) meta.levels.pop_back();
    if (meta.levels.empty()) return absl::OkStatus();
    if (HasReachedLastLevel(meta.levels, sequence)) break;
    RETURN_IF_ERROR(CompactWithinFreeSpace(store, family, nullptr, stopped));
  }
  // A file can reach the last level with its tombstones, by a move or while a snapshot needs them. RocksDB sets a
  // sequence number to 0 only when no older version of the key is left, and never that of a tombstone.
  for (const rocksdb::SstFileMetaData& file : meta.levels.back().files) {
    if (file.largest_seqno == 0 || file.smallest_seqno > sequence) continue;
    const Rewrite range = {.begin = file.smallestkey, .end = file.largestkey, .merges = true};
    RETURN_IF_ERROR(CompactWithinFreeSpace(store, family, &range, stopped));
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::compaction
