#include "broker/storage/disk/reclaimer.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "broker/storage/disk/bounded_compaction.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "common/logging.h"
#include "rocksdb/db.h"
#include "rocksdb/metadata.h"
#include "rocksdb/table_properties.h"
#include "rocksdb/transaction_log.h"

namespace penstock::broker {
namespace {

// Those of which ranges are deleted, from the beginning on (docs/internals/storage-format.md).
bool IsDeletedInRanges(size_t family) {
  return family == static_cast<size_t>(Family::kDeltas) || family == static_cast<size_t>(Family::kHistory);
}

// Estimates assume records of equal size. Results vary so much that a few deletions may free most of a family.
bool HoldsResults(size_t family) {
  return family == static_cast<size_t>(Family::kTasks) || family == static_cast<size_t>(Family::kHistory) ||
         family == static_cast<size_t>(Family::kFiles);
}

constexpr absl::Duration kTrialPause = absl::Seconds(5);
constexpr absl::Duration kTrialPauseMax = absl::Minutes(5);

}  // namespace

void Reclaimer::Work(absl::Duration now, const DiskState& disk) {
  if (stopped_.load()) return;
  if (!std::exchange(begun_, true)) {
    for (FamilyState& family : families_) family.waits_since = now;
  }
  (void)dead_bytes();
  Files files = LookAtAll(disk);
  if (FlushIfTime(files, now, disk)) files = LookAtAll(disk);
  bool changed = false;
  for (size_t family = 0; family < files.size(); ++family) {
    // No more rewrites than it has files, so that the other families and the disk's state get their turn.
    for (size_t left = files[family].files.size(); left > 0 && !stopped_.load(); --left) {
      if (!RewriteIfWorthIt(family, files[family], now, disk)) break;
      changed = true;
      if (families_[family].waits_since == now) break;
      files[family] = Look(family);
    }
    if (disk.is_short && HoldsResults(family) && TryRewrite(family, files[family], now, disk)) changed = true;
  }
  if (changed) LookAtAll(disk);
}

Reclaimer::Files Reclaimer::LookAtAll(const DiskState& disk) {
  Files files;
  uint64_t dead = 0;
  for (size_t family = 0; family < files.size(); ++family) {
    files[family] = Look(family);
    dead += DeadBytes(files[family], disk);
  }
  dead_bytes_.store(dead);
  return files;
}

FamilyFiles Reclaimer::Look(size_t family) {
  rocksdb::ColumnFamilyHandle* const handle = store_.families[family];
  FamilyFiles found;
  const rocksdb::Options options = store_.db->GetOptions(handle);
  found.file_bytes = options.target_file_size_base;
  found.level_bytes = options.max_bytes_for_level_base;
  rocksdb::ColumnFamilyMetaData meta;
  store_.db->GetColumnFamilyMetaData(handle, &meta);
  std::map<std::string, Counts>& counts = families_[family].counts;
  std::map<std::string, Counts> live;
  // The metadata have these counts of some files only.
  std::vector<rocksdb::Range> unknown;
  for (const rocksdb::LevelMetaData& level : meta.levels) {
    for (const rocksdb::SstFileMetaData& file : level.files) {
      const Counts& known = live[file.name] = counts[file.name];
      if (known.entries == 0) unknown.emplace_back(file.smallestkey, file.largestkey);
    }
  }
  rocksdb::TablePropertiesCollection properties;
  if (!unknown.empty() &&
      store_.db->GetPropertiesOfTablesInRange(handle, unknown.data(), unknown.size(), &properties).ok()) {
    for (const auto& [path, table] : properties) {
      const auto file = live.find(path.substr(path.rfind('/')));
      if (file != live.end()) file->second = {table->num_entries, table->num_deletions};
    }
  }
  counts = std::move(live);
  for (const rocksdb::LevelMetaData& level : meta.levels) {
    for (const rocksdb::SstFileMetaData& file : level.files) {
      const Counts& count = counts[file.name];
      found.files.push_back({level.level, file.size, count.entries, count.deletions, file.smallestkey, file.largestkey,
                             file.being_compacted});
    }
  }
  if (!IsDeletedInRanges(family) || found.files.empty()) return found;
  const std::unique_ptr<rocksdb::Iterator> it(store_.db->NewIterator(rocksdb::ReadOptions(), handle));
  it->SeekToFirst();
  if (!it->status().ok()) return FamilyFiles();  // nothing is known then
  found.first_living = it->Valid() ? it->key().ToString() : "";
  return found;
}

bool Reclaimer::FlushIfTime(const Files& files, absl::Duration now, const DiskState& disk) {
  BufferedData buffered;
  rocksdb::VectorLogPtr logs;
  if (!store_.db->GetSortedWalFiles(logs).ok()) return false;
  uint64_t oldest = 0;
  for (const auto& log : logs) {
    if (log->Type() != rocksdb::kAliveLogFile) continue;
    if (oldest == 0) oldest = log->LogNumber();
    buffered.frees += log->SizeFileBytes();
  }
  if (oldest != std::exchange(oldest_log_, oldest)) oldest_log_since_ = now;
  buffered.waited = now - oldest_log_since_;
  std::array<uint64_t, kFamilyCount> deletions;
  for (size_t family = 0; family < files.size(); ++family) {
    deletions[family] = (*store_.deletions)[family].load();
    const uint64_t fresh = deletions[family] - flushed_deletions_[family];
    buffered.deletions += fresh;
    const bool may_free_all = disk.is_short && HoldsResults(family) && buffered.waited >= kTrialPause;
    if (fresh > 0) buffered.frees += BytesDeletedBy(files[family], may_free_all ? UINT64_MAX : fresh);
  }
  store_.db->GetAggregatedIntProperty(rocksdb::DB::Properties::kCurSizeAllMemTables, &buffered.memory_bytes);
  if (!IsTimeToFlush(buffered, disk)) return false;
  const rocksdb::Status status = store_.db->Flush(rocksdb::FlushOptions(), store_.families);
  // Also when it failed: not again and again.
  oldest_log_since_ = now;
  if (!status.ok()) return false;
  flushed_deletions_ = deletions;
  return true;
}

bool Reclaimer::TryRewrite(size_t family, const FamilyFiles& files, absl::Duration now, const DiskState& disk) {
  FamilyState& state = families_[family];
  if (now < state.next_trial || FindDeadData(files, disk)) return false;
  const std::optional<Rewrite> rewrite = FindDeadData(files);
  if (!rewrite) return false;
  const absl::Status status = CompactWithinFreeSpace(store_, family, &*rewrite, stopped_);
  state.trial_pause = status.ok() ? kTrialPause : std::clamp(2 * state.trial_pause, kTrialPause, kTrialPauseMax);
  state.next_trial = now + state.trial_pause;
  if (absl::IsResourceExhausted(status)) {
    LogFor("store").warn("cannot reclaim space family={} error=\"{}\"", kFamilyNames[family],
                         std::string(status.message()));
  }
  return status.ok();
}

bool Reclaimer::RewriteIfWorthIt(size_t family, const FamilyFiles& files, absl::Duration now, const DiskState& disk) {
  FamilyState& state = families_[family];
  const absl::Duration waited = now - state.waits_since;
  std::optional<Rewrite> rewrite = FindDeadData(files, disk);
  if (!rewrite || !IsWorthIt(*rewrite, waited, disk)) {
    const bool dead = rewrite.has_value();
    rewrite = FindSmallNeighbours(files);
    if (!rewrite && !dead) state.waits_since = now;
    if (!rewrite || !IsWorthIt(*rewrite, waited, disk)) return false;
  }
  const absl::Duration waited_since = std::exchange(state.waits_since, now);
  rocksdb::CompactRangeOptions options;
  options.canceled = &stopped_;
  if (rewrite->merges) options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForce;
  const rocksdb::Slice begin = ToSlice(rewrite->begin);
  const rocksdb::Slice end = ToSlice(rewrite->end);
  const bool done = disk.is_short && HoldsResults(family)
                        ? CompactWithinFreeSpace(store_, family, &*rewrite, stopped_).ok()
                        : store_.db->CompactRange(options, store_.families[family], &begin, &end).ok();
  if (!done) return false;
  state.waits_since = std::min(now, waited_since + WaitUsedBy(*rewrite));
  LogFor("store").debug("files rewritten family={} read={} dead={} merged={}", kFamilyNames[family],
                        rewrite->reads_bytes, rewrite->frees_bytes, rewrite->merges);
  return true;
}

}  // namespace penstock::broker
