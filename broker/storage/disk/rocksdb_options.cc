#include "broker/storage/disk/rocksdb_options.h"

#include <algorithm>
#include <cerrno>
#include <cstdarg>
#include <cstring>

#include "fmt/format.h"
#include "rocksdb/cache.h"
#include "rocksdb/env.h"
#include "rocksdb/filter_policy.h"
#include "rocksdb/table.h"
#include "rocksdb/table_properties.h"
#include "rocksdb/utilities/table_properties_collectors.h"
#include "rocksdb/version.h"
#include "rocksdb/write_buffer_manager.h"

namespace penstock::broker {
namespace {

class SilentLogger final : public rocksdb::Logger {
 public:
  using rocksdb::Logger::Logv;
  void Logv(const char*, va_list) override {}
};

// Sends the new blocks that a compaction has written on to the last level, where they mostly arrive without being read.
// In the level above it they would be written anew with each compaction that brings deletions of older blocks.
class NewBlocksSink final : public rocksdb::TablePropertiesCollectorFactory {
 public:
  const char* Name() const override { return kName; }
  rocksdb::TablePropertiesCollector* CreateTablePropertiesCollector(Context context) override {
    return new Counter(context.level_at_creation > 0);
  }

 private:
  static constexpr char kName[] = "penstock.NewBlocksSink";

  class Counter final : public rocksdb::TablePropertiesCollector {
   public:
    explicit Counter(bool is_compacted) : is_compacted_(is_compacted) {}
    const char* Name() const override { return kName; }
    rocksdb::Status AddUserKey(const rocksdb::Slice&, const rocksdb::Slice&, rocksdb::EntryType type,
                               rocksdb::SequenceNumber, uint64_t) override {
      ++(type == rocksdb::kEntryPut ? blocks_ : deletions_);
      return rocksdb::Status::OK();
    }
    bool NeedCompact() const override { return is_compacted_ && blocks_ > deletions_; }
    rocksdb::Status Finish(rocksdb::UserCollectedProperties*) override { return rocksdb::Status::OK(); }
    rocksdb::UserCollectedProperties GetReadableProperties() const override { return {}; }

   private:
    const bool is_compacted_;
    uint64_t blocks_ = 0;
    uint64_t deletions_ = 0;
  };
};

// Recovery that loses nothing silently, and what version 7.8 gets wrong. Stated even where it is the default: a later
// RocksDB may have other defaults.
void PinSafety(rocksdb::DBOptions* db) {
  // Errors make the database read-only instead of being passed over.
  db->paranoid_checks = true;
  db->flush_verify_memtable_count = true;
  db->verify_sst_unique_id_in_manifest = true;
  db->best_efforts_recovery = false;
  // RecoverWal has cut what may be cut: any damage left is a reason to refuse.
  db->wal_recovery_mode = rocksdb::WALRecoveryMode::kTolerateCorruptedTailRecords;
  // RecoverWal reads the log's plain format, and 7.8 recovers recycled and compressed logs wrongly (fixed later).
  db->recycle_log_file_num = 0;
  db->wal_compression = rocksdb::kNoCompression;
  // A commit that returns has reached the operating system, in order.
  db->manual_wal_flush = false;
  db->enable_pipelined_write = false;
  db->unordered_write = false;
  db->two_write_queues = false;
  db->allow_2pc = false;
  // The logs are written out at once at a start, so that a second crash does not meet the same log again.
  db->avoid_flush_during_recovery = false;
  // RocksDB issue 10892: 7.8 may miss a log that never was and not open. For the same reason SyncWAL is never called.
  db->track_and_verify_wals_in_manifest = false;
  // Deleting a key in both ways is harmless to us; the check would stop compaction, and with it the broker, for good.
  db->enforce_single_del_contracts = false;
  // Families need not be written out together: the log is never off, so it holds what one of them lacks.
  db->atomic_flush = false;
  // The I/O error guard reports errors only on the newest created WAL, so that must be the current one. SyncWAL and
  // FlushWAL(true) must not be used either: racing with a WAL switch, they could return OK after a failed sync.
#if ROCKSDB_MAJOR > 11 || (ROCKSDB_MAJOR == 11 && ROCKSDB_MINOR >= 3)
  db->async_wal_precreate = false;
#endif
}

rocksdb::ColumnFamilyOptions BaseFamily(size_t memtable_bytes) {
  rocksdb::ColumnFamilyOptions family;
  family.write_buffer_size = memtable_bytes;
  // One being filled, one being written out. With more than two, 7.8 may fail to retry a flush (fixed in 7.9).
  family.max_write_buffer_number = 2;
  family.force_consistency_checks = true;
  family.memtable_protection_bytes_per_key = 8;
  family.compression = rocksdb::kNoCompression;
  family.bottommost_compression = rocksdb::kLZ4Compression;
  family.level_compaction_dynamic_level_bytes = true;
  family.target_file_size_base = uint64_t{64} << 20;
  // A compaction needs this much free space, and must still fit when the disk is at its watermark.
  family.max_compaction_bytes = 4 * family.target_file_size_base;
  // A deletion reaches what it deletes within so much time, under any load; the reclaimer mostly sees to it sooner
  // (reclaim_plan.h).
  family.ttl = 12 * 3600;
  // Slow writers early and visibly rather than late and for long.
  family.level0_slowdown_writes_trigger = 12;
  family.level0_stop_writes_trigger = 20;
  family.soft_pending_compaction_bytes_limit = uint64_t{8} << 30;
  family.hard_pending_compaction_bytes_limit = uint64_t{32} << 30;
  return family;
}

// Deltas and checkpoints go with the next checkpoint, too soon to be worth compressing.
rocksdb::ColumnFamilyOptions ShortLivedFamily(size_t memtable_bytes) {
  rocksdb::ColumnFamilyOptions family = BaseFamily(memtable_bytes);
  family.bottommost_compression = rocksdb::kNoCompression;
  return family;
}

rocksdb::BlockBasedTableOptions BaseTable(const std::shared_ptr<rocksdb::Cache>& cache, size_t block_bytes) {
  rocksdb::BlockBasedTableOptions table;
  table.block_cache = cache;
  table.block_size = block_bytes;
  // A value that does not fit starts the next block, so that the small ones before it can be read without it.
  table.block_size_deviation = 99;
  table.checksum = rocksdb::kXXH3;
  table.format_version = 5;
  // In the cache, so that they count against its size.
  table.cache_index_and_filter_blocks = true;
  table.cache_index_and_filter_blocks_with_high_priority = true;
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  return table;
}

}  // namespace

rocksdb::DBOptions MakeDbOptions(const RocksDbStoreOptions& options, const std::shared_ptr<rocksdb::Cache>& cache) {
  rocksdb::DBOptions db;
  PinSafety(&db);
  if (options.env != nullptr) db.env = options.env;
  db.create_missing_column_families = true;
  db.max_background_jobs = 4;  // threads that write out memtables and compact
  db.write_buffer_manager = std::make_shared<rocksdb::WriteBufferManager>(options.memtable_bytes, cache);
  db.max_total_wal_size = options.wal_bytes;
  // RocksDB moves such logs to archive/, where neither its recovery nor ours looks.
  db.WAL_ttl_seconds = options.keep_logs_seconds;
  db.max_open_files = options.open_files;
  // Spreads the writing of a large file, so that a commit's sync does not wait behind it.
  db.bytes_per_sync = uint64_t{1} << 20;
  db.compaction_readahead_size = size_t{2} << 20;
  // The kernel sees for itself what is read in order, as a backlog is, and then asks the disk for more at once.
  db.advise_random_on_open = false;
  db.skip_stats_update_on_db_open = true;
  db.stats_persist_period_sec = 0;
  db.write_dbid_to_manifest = true;
  db.max_manifest_file_size = uint64_t{64} << 20;
  db.keep_log_file_num = 4;
  return db;
}

rocksdb::DBOptions MakeReadOnlyDbOptions(rocksdb::Env* env) {
  rocksdb::DBOptions db;
  PinSafety(&db);
  db.env = env;
  db.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;
  db.max_open_files = 64;
  db.info_log = std::make_shared<SilentLogger>();
  return db;
}

std::vector<rocksdb::ColumnFamilyDescriptor> MakeFamilies(const RocksDbStoreOptions& options,
                                                          const std::shared_ptr<rocksdb::Cache>& cache) {
  const std::shared_ptr<const rocksdb::FilterPolicy> bloom(rocksdb::NewBloomFilterPolicy(10));
  const size_t large = options.memtable_bytes / 3;
  const size_t small = options.memtable_bytes / 6;
  std::vector<rocksdb::ColumnFamilyDescriptor> families;
  const auto add = [&](rocksdb::ColumnFamilyOptions family, const rocksdb::BlockBasedTableOptions& table) {
    family.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
    families.emplace_back(kFamilyNames[families.size()], family);
  };

  // kMeta: few small keys, overwritten all the time, and between them the pieces of a checkpoint, which may be hundreds
  // of MiB. Small levels and files let the pieces sink out of the way, or each compaction would write all of them anew.
  rocksdb::ColumnFamilyOptions meta = ShortLivedFamily(std::min(small, size_t{4} << 20));
  meta.max_bytes_for_level_base = meta.target_file_size_base = uint64_t{4} << 20;
  // Only a smaller file is moved down as it is, and above the last level files grow to twice their size and a piece.
  meta.max_compaction_bytes = 3 * meta.target_file_size_base;
  add(meta, BaseTable(cache, 4 << 10));

  // kBlocks: values up to 64 KiB, or single larger tasks, under growing keys, so that written-out files never overlap;
  // read by exact key, most deleted again soon. Patient with level 0: a block that is finished before its file is
  // compacted is never written a second time. Compressed at once, as the last level is: files of a growing backlog are
  // moved there as they are.
  rocksdb::ColumnFamilyOptions blocks = BaseFamily(large);
  blocks.compression = blocks.bottommost_compression;
  blocks.level0_file_num_compaction_trigger = 6;
  blocks.paranoid_file_checks = true;
  // A search in a memtable verifies the entry at which it ends, even if that has another key. Without a filter, each
  // block that is read from a file would cost the checksum of one in memory.
  blocks.memtable_prefix_bloom_size_ratio = 0.002;
  blocks.memtable_whole_key_filtering = true;
  // What is written out together has the deletions of a backlog's oldest blocks, and its newest blocks. It is cut where
  // it passes so much of the level below, or all that lies between would be written anew with it.
  blocks.max_compaction_bytes = uint64_t{64} << 20;
  // Only a smaller file is moved down as it is, and above the last level files grow to twice this size.
  blocks.target_file_size_base = uint64_t{28} << 20;
  blocks.table_properties_collector_factories.push_back(std::make_shared<NewBlocksSink>());
  rocksdb::BlockBasedTableOptions blocks_table = BaseTable(cache, 32 << 10);
  blocks_table.filter_policy = bloom;
  // A forward scan of an empty range then reads no neighbor, which may be large.
  blocks_table.index_type = rocksdb::BlockBasedTableOptions::kBinarySearchWithFirstKey;
  // The kernel reads ahead for the scans that make shelves.
  blocks_table.max_auto_readahead_size = 0;
  // The core keeps the blocks that it needs. A cache would be filled by paranoid_file_checks, with all that is written.
  blocks_table.no_block_cache = true;
  blocks_table.block_cache = nullptr;
  blocks_table.cache_index_and_filter_blocks = false;
  blocks_table.pin_l0_filter_and_index_blocks_in_cache = false;
  add(blocks, blocks_table);

  // kDeltas: one a commit under growing keys, deleted in ranges soon after; read in order, at a start only. Compaction
  // drops what a range deletion covers, mostly before it leaves level 0.
  add(ShortLivedFamily(small), BaseTable(cache, 32 << 10));

  // kTasks: records by task id, many of them asked for that do not exist: filters in memory and in the files.
  rocksdb::ColumnFamilyOptions tasks = BaseFamily(small);
  tasks.memtable_prefix_bloom_size_ratio = 0.02;
  tasks.memtable_whole_key_filtering = true;
  tasks.paranoid_file_checks = true;
  // It is scanned: the remains of deleted keys, which a scan has to walk through, are compacted early. (This counts
  // Deletes, neither SingleDeletes nor ranges.)
  tasks.table_properties_collector_factories.push_back(rocksdb::NewCompactOnDeletionCollectorFactory(
      /*sliding_window_size=*/1024, /*deletion_trigger=*/256, /*deletion_ratio=*/0.25));
  rocksdb::BlockBasedTableOptions tasks_table = BaseTable(cache, 8 << 10);
  tasks_table.filter_policy = bloom;
  // It may hold records of millions of tasks, which are asked for one by one: a file's filter and index are read by
  // pieces. As a whole they are larger than what the cache keeps of one block, and would be read from the disk for each
  // question.
  tasks_table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  tasks_table.partition_filters = true;
  tasks_table.metadata_block_size = 16 << 10;
  tasks_table.pin_top_level_index_and_filter = true;
  add(tasks, tasks_table);

  // kIndex: small keys with small or no values, scanned from a known start, or asked for by exact key; for the rest as
  // kTasks.
  rocksdb::ColumnFamilyOptions index = tasks;
  index.paranoid_file_checks = false;
  // Every file of level 0 spans the segments of all lanes, which a long backlog has by the hundred MiB.
  index.max_bytes_for_level_base = uint64_t{64} << 20;
  // Segments are packed already: compressing them takes most of a compaction's time, and saves a tenth at best.
  index.bottommost_compression = rocksdb::kNoCompression;
  add(index, tasks_table);

  // kHistory: written once, read seldom, deleted in ranges when its retention ends: as small on disk as is cheap.
  rocksdb::ColumnFamilyOptions history = BaseFamily(small);
  history.compression = rocksdb::kLZ4Compression;
  rocksdb::BlockBasedTableOptions history_table = BaseTable(cache, 16 << 10);
  history_table.filter_policy = bloom;
  add(history, history_table);

  // kFiles: large chunks under growing keys. Most large files are compressed already. Reads bypass the cache, which
  // one download would otherwise empty.
  rocksdb::ColumnFamilyOptions files = BaseFamily(small);
  files.bottommost_compression = rocksdb::kNoCompression;
  // RocksDB 7.8 rewrites each file once when it reaches the last level. Content that is deleted in level 0 avoids that.
  files.level0_file_num_compaction_trigger = 12;
  files.level0_slowdown_writes_trigger = 24;
  files.level0_stop_writes_trigger = 36;
  // The envelope of each chunk has a checksum already.
  files.memtable_protection_bytes_per_key = 0;
  files.max_compaction_bytes = blocks.max_compaction_bytes;
  files.target_file_size_base = blocks.target_file_size_base;
  files.memtable_prefix_bloom_size_ratio = blocks.memtable_prefix_bloom_size_ratio;
  files.memtable_whole_key_filtering = true;
  add(files, blocks_table);
  return families;
}

absl::Status ToStatus(const rocksdb::Status& status) {
  if (status.ok()) return absl::OkStatus();
  const std::string text = status.ToString();
  if (status.IsNotFound()) return absl::NotFoundError("no such key");
  // RocksDB knows of a quota as of any other error, and calls a file that it cannot look at a damaged one.
  const auto says = [&](int error) { return text.find(std::strerror(error)) != std::string::npos; };
  // During a write stop, DBImpl::DelayWrite passes on a compaction's error as text, without its subcode.
  const bool stopped_for_space = status.IsIncomplete() && says(ENOSPC);
  const bool is_full = stopped_for_space || status.IsNoSpace() || status.subcode() == rocksdb::Status::kSpaceLimit ||
                       (status.IsIOError() && says(EDQUOT));
  if (is_full) return absl::ResourceExhaustedError(fmt::format("the disk is full: {}", text));
  if (status.IsCorruption() && says(EIO)) return absl::UnavailableError(text);
  if (status.IsCorruption()) return absl::DataLossError(fmt::format("stored data is corrupt: {}", text));
  if (status.IsInvalidArgument()) return absl::InvalidArgumentError(text);
  return absl::UnavailableError(text);
}

}  // namespace penstock::broker
