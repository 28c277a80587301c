#include "broker/storage/disk/bounded_compaction.h"

#include <chrono>
#include <cstdint>
#include <future>
#include <string>
#include <vector>

#include "broker/storage/disk/data_dir.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "common/status.h"
#include "common/units.h"
#include "fmt/format.h"
#include "rocksdb/db.h"
#include "rocksdb/env.h"

namespace penstock::broker {
namespace {

constexpr std::chrono::milliseconds kSpaceCheckInterval(5);

// Includes unfinished files. They take no more space than their size, because the store preallocates none for them.
absl::StatusOr<uint64_t> TableFileBytes(const std::string& directory) {
  std::vector<rocksdb::Env::FileAttributes> files;
  RETURN_IF_ERROR(ToStatus(rocksdb::Env::Default()->GetChildrenFileAttributes(directory, &files)));
  uint64_t bytes = 0;
  for (const auto& file : files) {
    if (file.name.ends_with(".sst")) bytes += file.size_bytes;
  }
  return bytes;
}

absl::Status CheckGrowth(const std::string& directory, uint64_t free_before, uint64_t tables_before) {
  ASSIGN_OR_RETURN(const DiskSpace space, GetDiskSpace(directory));
  if (space.free > free_before / 2) return absl::OkStatus();
  ASSIGN_OR_RETURN(const uint64_t tables, TableFileBytes(directory));
  if (tables <= tables_before + free_before / 2) return absl::OkStatus();
  return absl::ResourceExhaustedError(fmt::format(
      "{} of free disk space is not enough to rewrite the table files; free some space, or delete more tasks",
      FormatSize(free_before)));
}

}  // namespace

absl::Status CompactWithinFreeSpace(const RocksDbView& store, size_t family, const Rewrite* range,
                                    const std::atomic<bool>& stopped) {
  rocksdb::DB& db = *store.db;
  ASSIGN_OR_RETURN(const DiskSpace space, GetDiskSpace(db.GetName()));
  ASSIGN_OR_RETURN(const uint64_t tables, TableFileBytes(db.GetName()));
  std::atomic<bool> cancelled = stopped.load();
  std::future<rocksdb::Status> result = std::async(std::launch::async, [&] {
    rocksdb::CompactRangeOptions options;
    options.canceled = &cancelled;
    if (range == nullptr) return db.CompactRange(options, store.families[family], nullptr, nullptr);
    if (range->merges) options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForce;
    const rocksdb::Slice begin(range->begin);
    const rocksdb::Slice end(range->end);
    return db.CompactRange(options, store.families[family], &begin, &end);
  });
  absl::Status growth;
  while (!cancelled && result.wait_for(kSpaceCheckInterval) != std::future_status::ready) {
    growth = CheckGrowth(db.GetName(), space.free, tables);
    if (!growth.ok() || stopped) cancelled = true;
  }
  const rocksdb::Status status = result.get();
  return status.IsManualCompactionPaused() && !growth.ok() ? growth : ToStatus(status);
}

}  // namespace penstock::broker
