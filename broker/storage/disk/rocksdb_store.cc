#include "broker/storage/disk/rocksdb_store.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <utility>
#include <vector>

#include "broker/storage/disk/io_error_guard.h"
#include "broker/storage/disk/manifest_recovery.h"
#include "broker/storage/disk/read_only_db.h"
#include "broker/storage/disk/rocksdb_compat.h"
#include "broker/storage/disk/rocksdb_diary.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/rocksdb_watch.h"
#include "broker/storage/disk/scratch_file.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/disk/wal_recovery.h"
#include "broker/storage/disk/wal_scan.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/cache.h"
#include "rocksdb/db.h"
#include "rocksdb/metadata.h"
#include "rocksdb/transaction_log.h"
#include "rocksdb/write_batch.h"

namespace penstock::broker {
namespace {

constexpr uint64_t kDiaryBytes = 8 << 20;

using Visit = StoreReader::Visit;

// The reads of a database, which a store has as well as a snapshot. `Reader`: Store or StoreReader.
template <class Reader>
class DbReader : public Reader {
 public:
  absl::StatusOr<std::string> Get(Family family, std::string_view key) const override {
    rocksdb::ColumnFamilyHandle* const from = families_[static_cast<size_t>(family)];
    if (from == nullptr) return absl::NotFoundError("no such key");
    rocksdb::ReadOptions options;
    options.snapshot = snapshot_;
    std::string value;
    const rocksdb::Status status = db_->Get(options, from, ToSlice(key), &value);
    if (!status.ok()) return Judge(ToStatus(status));
    return value;
  }
  absl::Status Scan(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    return ScanTo(/*forward=*/true, family, begin, end, visit);
  }
  absl::Status ScanBackward(Family family, std::string_view begin, std::string_view end, Visit visit) const override {
    return ScanTo(/*forward=*/false, family, begin, end, visit);
  }

 protected:
  // A family that the database does not have is null. `snapshot` null: reads the data as they are now.
  DbReader(rocksdb::DB* db, std::vector<rocksdb::ColumnFamilyHandle*> families, const rocksdb::Snapshot* snapshot)
      : db_(db), families_(std::move(families)), snapshot_(snapshot) {}

  // What the caller of a read is told.
  virtual absl::Status Judge(absl::Status status) const { return status; }

  rocksdb::DB* const db_;
  const std::vector<rocksdb::ColumnFamilyHandle*> families_;
  const rocksdb::Snapshot* const snapshot_;

 private:
  absl::Status ScanTo(bool forward, Family family, std::string_view begin, std::string_view end, Visit visit) const {
    rocksdb::ColumnFamilyHandle* const from = families_[static_cast<size_t>(family)];
    if (from == nullptr || (!end.empty() && begin >= end)) return absl::OkStatus();
    // The bounds keep the iterator from walking through the remains of deleted keys outside of them.
    const rocksdb::Slice lower = ToSlice(begin);
    const rocksdb::Slice upper = ToSlice(end);
    rocksdb::ReadOptions options;
    options.snapshot = snapshot_;
    if (!begin.empty()) options.iterate_lower_bound = &lower;
    if (!end.empty()) options.iterate_upper_bound = &upper;
    const std::unique_ptr<rocksdb::Iterator> it(db_->NewIterator(options, from));
    for (forward ? it->SeekToFirst() : it->SeekToLast(); it->Valid(); forward ? it->Next() : it->Prev()) {
      if (!visit(ToView(it->key()), ToView(it->value()))) break;
    }
    return Judge(ToStatus(it->status()));
  }
};

class RocksDbStore final : public DbReader<Store> {
 public:
  // Takes the open database over. `synced` is the last sequence number that is on disk: at the start, all are.
  RocksDbStore(std::unique_ptr<rocksdb::Env> env, std::unique_ptr<rocksdb::DB> db,
               std::vector<rocksdb::ColumnFamilyHandle*> families, std::shared_ptr<rocksdb::Cache> cache,
               std::shared_ptr<RocksDbWatch> watch, const RocksDbStoreOptions& options)
      : DbReader(db.get(), std::move(families), nullptr),
        path_(options.path),
        scratch_spares_(options.scratch_spares),
        env_(std::move(env)),
        owned_db_(std::move(db)),
        cache_(std::move(cache)),
        watch_(std::move(watch)),
        synced_sequence_(db_->GetLatestSequenceNumber()) {}
  ~RocksDbStore() override;

  absl::Status Commit(const CommitBatch& batch, bool sync) override;
  std::unique_ptr<StoreReader> Snapshot() const override;
  std::shared_ptr<Scratch> MakeScratch() const override {
    auto scratch = ScratchFile::Open(path_, scratch_spares_);
    MutexLock lock(mu_);
    std::erase_if(scratches_, [](const auto& earlier) { return earlier.expired(); });
    scratches_.push_back(scratch);
    return scratch;
  }
  void Uncache(Family family, std::string_view begin, std::string_view end) const override;
  Health GetHealth() const override;
  RocksDbView View() { return {db_, families_, &deletions_}; }
  absl::Status fatal() const { return watch_->fatal(); }

 private:
  class SnapshotReader;

  // Of a read for whoever commits: see the header.
  absl::Status Judge(absl::Status status) const override {
    return absl::IsUnavailable(status) ? watch_->Condemn(status) : status;
  }

  // One write to the log, with the mark that RecoverWal looks for.
  absl::Status Write(const CommitBatch& batch, bool sync);

  // Constant after construction.
  const std::string path_;
  const uint64_t scratch_spares_;
  const std::unique_ptr<rocksdb::Env> env_;  // outlives the database
  const std::unique_ptr<rocksdb::DB> owned_db_;
  const std::shared_ptr<rocksdb::Cache> cache_;
  const std::shared_ptr<RocksDbWatch> watch_;

  std::array<std::atomic<uint64_t>, kFamilyCount> deletions_ = {};

  // Of the committing thread.
  uint64_t synced_sequence_;
  bool written_ = false;

  mutable Mutex mu_;
  mutable CondVar snapshot_released_;
  mutable int snapshots_ ABSL_GUARDED_BY(mu_) = 0;
  mutable std::vector<std::weak_ptr<ScratchFile>> scratches_ ABSL_GUARDED_BY(mu_);
};

// The kernel forgets the files of the range as far as the reader has come through them.
void RocksDbStore::Uncache(Family family, std::string_view begin, std::string_view end) const {
  rocksdb::ColumnFamilyHandle* const handle = families_[static_cast<size_t>(family)];
  rocksdb::ColumnFamilyMetaData meta;
  db_->GetColumnFamilyMetaData(handle, &meta);
  for (const rocksdb::LevelMetaData& level : meta.levels) {
    for (const rocksdb::SstFileMetaData& file : level.files) {
      if (file.largestkey < begin || file.smallestkey >= end || file.being_compacted) continue;
      uint64_t bytes = file.size;
      if (file.largestkey >= end) {
        // The size counts other files of these keys, too. Where that shows, this one is left alone.
        const rocksdb::Range read(file.smallestkey, ToSlice(end));
        if (!db_->GetApproximateSizes(handle, &read, 1, &bytes).ok() || bytes == 0 || bytes >= file.size) continue;
      }
      const int fd = open((file.db_path + file.name).c_str(), O_RDONLY | O_CLOEXEC);
      if (fd < 0) continue;  // a compaction has deleted it meanwhile
      (void)posix_fadvise(fd, 0, static_cast<off_t>(bytes), POSIX_FADV_DONTNEED);
      close(fd);
    }
  }
}

class RocksDbStore::SnapshotReader final : public DbReader<StoreReader> {
 public:
  explicit SnapshotReader(const RocksDbStore& store)
      : DbReader(store.db_, store.families_, store.db_->GetSnapshot()), store_(store) {
    MutexLock lock(store_.mu_);
    ++store_.snapshots_;
  }
  ~SnapshotReader() override {
    db_->ReleaseSnapshot(snapshot_);
    MutexLock lock(store_.mu_);
    if (--store_.snapshots_ == 0) store_.snapshot_released_.SignalAll();
  }

 private:
  const RocksDbStore& store_;
};

// Shows the database of a stopped broker.
class ReadOnlyStore final : public DbReader<Store> {
 public:
  explicit ReadOnlyStore(std::shared_ptr<const ReadOnlyDb> opened)
      : DbReader(&opened->db(), opened->families(), nullptr), opened_(std::move(opened)) {}

  absl::Status Commit(const CommitBatch&, bool) override {
    return absl::FailedPreconditionError("the store is open read-only");
  }
  // Nothing changes: the data are their own snapshot.
  std::unique_ptr<StoreReader> Snapshot() const override { return std::make_unique<ReadOnlyStore>(opened_); }
  Health GetHealth() const override {
    Health health;
    db_->GetAggregatedIntProperty(rocksdb::DB::Properties::kTotalSstFilesSize, &health.data_bytes);
    return health;
  }

 private:
  const std::shared_ptr<const ReadOnlyDb> opened_;
};

RocksDbStore::~RocksDbStore() {
  {
    MutexLock lock(mu_);
    while (snapshots_ > 0) snapshot_released_.Wait(mu_);
  }
  // A last record that says that all before it is on disk: so that damage to the last commit, too, is recognised.
  if (written_ && watch_->fatal().ok() && watch_->health().ok()) Write(CommitBatch(), /*sync=*/true).IgnoreError();
  for (auto* family : families_) db_->DestroyColumnFamilyHandle(family).PermitUncheckedError();
  watch_->StopRecovery();
  const rocksdb::Status closed = db_->Close();
  if (!closed.ok()) LogFor("store").warn("close failed error=\"{}\"", closed.ToString());
}

absl::Status RocksDbStore::Commit(const CommitBatch& batch, bool sync) {
  RETURN_IF_ERROR(watch_->fatal());
  // The first record of a log file is on disk before a second one is written: RecoverWal relies on it.
  sync = watch_->TakeWalSwitched() || sync;
  RETURN_IF_ERROR(Write(batch, sync));
  if (!sync && watch_->TakeWalSwitched()) RETURN_IF_ERROR(Write(CommitBatch(), /*sync=*/true));
  return absl::OkStatus();
}

absl::Status RocksDbStore::Write(const CommitBatch& batch, bool sync) {
  constexpr size_t kOverhead = 64;
  rocksdb::WriteBatch writes(batch.bytes() + kOverhead, /*max_bytes=*/0, /*protection_bytes_per_key=*/8,
                             /*default_cf_ts_sz=*/0);
  rocksdb::Status status = writes.PutLogData(EncodeSyncMark(synced_sequence_));
  batch.ForEach([&](const CommitBatch::Operation& operation) {
    if (!status.ok()) return;
    rocksdb::ColumnFamilyHandle* const family = families_[static_cast<size_t>(operation.family)];
    const rocksdb::Slice key = ToSlice(operation.key);
    if (operation.kind != CommitBatch::Kind::kPut) {
      deletions_[static_cast<size_t>(operation.family)].fetch_add(1, std::memory_order_relaxed);
    }
    switch (operation.kind) {
      case CommitBatch::Kind::kPut:
        status = writes.Put(family, key, ToSlice(operation.value));
        break;
      case CommitBatch::Kind::kDelete:
        status = writes.Delete(family, key);
        break;
      case CommitBatch::Kind::kSingleDelete:
        status = writes.SingleDelete(family, key);
        break;
      case CommitBatch::Kind::kDeleteRange:
        // RocksDB leaves open what an empty or inverted range means.
        if (operation.key < operation.value) status = writes.DeleteRange(family, key, ToSlice(operation.value));
        break;
    }
  });
  rocksdb::WriteOptions options;
  options.sync = sync;
  if (status.ok()) status = db_->Write(options, &writes);
  if (!status.ok()) return watch_->CommitFailed(ToStatus(status));
  written_ = true;
  if (sync) synced_sequence_ = db_->GetLatestSequenceNumber();
  return absl::OkStatus();
}

std::unique_ptr<StoreReader> RocksDbStore::Snapshot() const { return std::make_unique<SnapshotReader>(*this); }

Store::Health RocksDbStore::GetHealth() const {
  auto sum = [&](const std::string& property) {
    uint64_t value = 0;
    db_->GetAggregatedIntProperty(property, &value);
    return value;
  };
  auto one = [&](const std::string& property) {
    uint64_t value = 0;
    db_->GetIntProperty(property, &value);
    return value;
  };
  Health health;
  health.status = watch_->health();
  health.stalled =
      one(rocksdb::DB::Properties::kIsWriteStopped) != 0 || one(rocksdb::DB::Properties::kActualDelayedWriteRate) != 0;
  std::map<std::string, std::string> db_stats;
  if (db_->GetMapProperty(rocksdb::DB::Properties::kDBStats, &db_stats)) {
    health.stall_micros = std::strtoull(db_stats["db.user_write_stall_micros"].c_str(), nullptr, 10);
  }
  health.compaction_pending_bytes = sum(rocksdb::DB::Properties::kEstimatePendingCompactionBytes);
  health.data_bytes = sum(rocksdb::DB::Properties::kTotalSstFilesSize);
  rocksdb::VectorLogPtr logs;
  if (db_->GetSortedWalFiles(logs).ok()) {
    for (const auto& log : logs) health.data_bytes += log->SizeFileBytes();
  }
  {
    MutexLock lock(mu_);
    for (const auto& known : scratches_) {
      if (const auto scratch = known.lock()) scratch->LeaveRoom();
    }
  }
  // Memtables are charged to the cache.
  health.memory_bytes = cache_->GetUsage() + sum(rocksdb::DB::Properties::kEstimateTableReadersMem);
  return health;
}

// RocksDB's status for what stopped it from opening, as a sentence.
absl::Status OpenError(const rocksdb::Status& status, const std::string& path) {
  const absl::Status error = ToStatus(status);
  switch (error.code()) {
    case absl::StatusCode::kDataLoss:
      return absl::DataLossError(
          fmt::format("the database in {} is corrupt ({}). {}", path, status.ToString(), kDamageAdvice));
    case absl::StatusCode::kResourceExhausted:
      return Annotate(
          error,
          fmt::format("not enough disk space to open the database in {}; free some space and start again", path));
    case absl::StatusCode::kInvalidArgument:
      // RocksDB's guesses when CURRENT cannot be opened: the options are to blame, direct I/O if a second try works
      // (DBImpl::Recover). Nobody asks for direct I/O, and no option of ours depends on the file system.
      if (const std::string text = status.ToString(); text.find("Direct I/O") != std::string::npos ||
                                                      text.find("incompatible with filesystem") != std::string::npos) {
        return absl::InternalError(fmt::format("cannot open the database in {}: a read failed", path));
      }
      return absl::FailedPreconditionError(
          fmt::format("the database in {} cannot be opened by this version of Penstock ({})", path, status.ToString()));
    default:
      return Annotate(error, fmt::format("cannot open the database in {}", path));
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<Store>> OpenRocksDbStore(const RocksDbStoreOptions& options, OpenReport* report) {
  ASSIGN_OR_RETURN(const OpenReport found, RecoverWal(options.path, options.env));
  if (report != nullptr) *report = found;
  if (found.step == 3) {
    LogFor("store").warn("truncated an unsynced, unacknowledged tail of the write-ahead log bytes={} from=\"{}\"",
                         found.dropped_bytes, found.dropped_from);
  }
  if (found.manifest_dropped_bytes > 0) {
    LogFor("store").warn("truncated an unsynced, unused tail of the MANIFEST bytes={}", found.manifest_dropped_bytes);
  }

  const std::shared_ptr<rocksdb::Cache> cache =
      rocksdb::NewLRUCache(options.block_cache_bytes, /*num_shard_bits=*/-1, /*strict_capacity_limit=*/false);
  auto watch = std::make_shared<RocksDbWatch>();
  rocksdb::DBOptions db_options = MakeDbOptions(options, cache);
  std::unique_ptr<rocksdb::Env> env = NewIoErrorGuard(
      db_options.env, options.path,
      [watch](const rocksdb::Status& error) { watch->CommitFailed(ToStatus(error)).IgnoreError(); },
      [watch] { return watch->AdmitRecoveryAttempt(); });
  db_options.env = env.get();
  db_options.listeners.push_back(watch);
  db_options.info_log = std::make_shared<RocksDbDiary>(options.path, kDiaryBytes);
  // Only where there is none: a database that has lost a file must not be taken for a new one.
  ASSIGN_OR_RETURN(const bool exists, FileExists(options.path + "/CURRENT"));
  db_options.create_if_missing = !exists;
  std::vector<rocksdb::ColumnFamilyHandle*> families;
  OpenedDb opened = nullptr;
  auto descriptors = MakeFamilies(options, cache);
  for (auto& family : descriptors) family.options.disable_auto_compactions |= !options.compactions;
  const rocksdb::Status status = rocksdb::DB::Open(db_options, options.path, descriptors, &families, &opened);
  if (!status.ok()) return OpenError(status, options.path);
  rocksdb::DB* const db = std::to_address(opened);
  auto store =
      std::make_unique<RocksDbStore>(std::move(env), TakeDb(opened), std::move(families), cache, watch, options);
  const absl::Status noted = NoteSyncedManifest(options.path, db_options.env, db);
  watch->AllowCompactions();
  RETURN_IF_ERROR(noted);
  // RocksDB syncs what is in its folder, not the folder's own name, which it has made: a power failure could take the
  // whole database away.
  RETURN_IF_ERROR(SyncFolder(std::filesystem::absolute(options.path).parent_path().string()));

  const uint64_t recovered = db->GetLatestSequenceNumber();
  if (recovered < found.last_sequence) {
    store.reset();
    return absl::DataLossError(fmt::format("the database in {} recovered only up to {}, but its log reaches {}. {}",
                                           options.path, recovered, found.last_sequence, kDamageAdvice));
  }
  LogFor("store").info("opened path={} wal_files={} wal_bytes={} step={}", options.path, found.wal_files,
                       found.wal_bytes, found.step);
  return store;
}

absl::StatusOr<std::unique_ptr<Store>> OpenReadOnlyStore(const std::string& db_path, bool damaged_too) {
  std::error_code error;
  if (!std::filesystem::exists(db_path, error) || std::filesystem::is_empty(db_path, error)) {
    return absl::FailedPreconditionError(
        fmt::format("{} contains no database: no broker has completed its first startup there", db_path));
  }
  ASSIGN_OR_RETURN(const WalVerdict verdict, JudgeWal(db_path, rocksdb::Env::Default()));
  if (verdict.state == WalVerdict::State::kRotten && !damaged_too) {
    return absl::DataLossError(
        fmt::format("the write-ahead log is corrupt: {}. Commits that were synced and acknowledged cannot be read",
                    verdict.report.dropped_from));
  }
  absl::StatusOr<std::unique_ptr<ReadOnlyDb>> db = OpenJudged(db_path, verdict);
  if (!db.ok()) return Annotate(db.status(), fmt::format("the database in {} cannot be opened", db_path));
  return std::make_unique<ReadOnlyStore>(*std::move(db));
}

absl::Status CheckStoppedByFullDisk(const Store& store) {
  const auto* const found = dynamic_cast<const RocksDbStore*>(&store);
  return found != nullptr && absl::IsResourceExhausted(found->fatal()) ? found->fatal() : absl::OkStatus();
}

absl::Status DisableCompactions(Store& store) {
  const RocksDbView view = ViewOf(store);
  for (rocksdb::ColumnFamilyHandle* family : view.families) {
    RETURN_IF_ERROR(ToStatus(view.db->SetOptions(family, {{"disable_auto_compactions", "true"}})));
  }
  return absl::OkStatus();
}

RocksDbView ViewOf(Store& store) {
  auto* const found = dynamic_cast<RocksDbStore*>(&store);
  return found == nullptr ? RocksDbView() : found->View();
}

}  // namespace penstock::broker
