#include "broker/compaction/compactor.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "broker/cluster/cluster_folder.h"
#include "broker/compaction/tables.h"
#include "broker/storage/disk/retained_logs.h"
#include "broker/storage/disk/rocksdb_diary.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/disk/wal_scan.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/units.h"
#include "fmt/format.h"
#include "rocksdb/db.h"
#include "rocksdb/metadata.h"
#include "rocksdb/transaction_log.h"

namespace penstock::broker::compaction {
namespace {

constexpr absl::Duration kIdleInterval = absl::Milliseconds(500);
constexpr absl::Duration kPollInterval = absl::Milliseconds(100);
constexpr absl::Duration kRetryPause = absl::Seconds(10);
constexpr int kPausePerFailedWork = 10;
constexpr char kAwaitsBackup[] = "waiting for a backup to finish";

absl::StatusOr<uint64_t> CurrentLog(rocksdb::DB& db) {
  std::unique_ptr<rocksdb::LogFile> log;
  RETURN_IF_ERROR(ToStatus(db.GetCurrentWalFile(&log)));
  return log->LogNumber();
}

absl::StatusOr<std::string> CurrentManifestName(const std::string& db_path) {
  ASSIGN_OR_RETURN(const std::string line, ReadWholeFile(db_path + "/CURRENT"));
  return line.substr(0, line.find('\n'));
}

// Ignores logs without writes: if an opening finds only those, RocksDB keeps them until it has something to flush.
absl::StatusOr<bool> HasLoggedWrites(const std::string& db_path, uint64_t end) {
  ASSIGN_OR_RETURN(const std::vector<std::string> paths, ListLogs(db_path, end));
  for (const std::string& path : paths) {
    const absl::StatusOr<std::string> content = ReadWholeFile(path);
    ASSIGN_OR_RETURN(const bool exists, FileExists(path));
    if (!exists) continue;
    RETURN_IF_ERROR(content.status());
    const WalScan scan = ScanWal(*content);
    if (scan.damaged() || scan.next_sequence != scan.first_sequence) return true;
  }
  return false;
}

// The table files that are obsolete, or still being written.
absl::StatusOr<std::set<std::string>> UnusedTables(rocksdb::DB& db) {
  ASSIGN_OR_RETURN(const std::vector<std::string> names, ListDirectory(db.GetName()));
  std::set<std::string> unused;
  for (const std::string& name : names) {
    if (name.ends_with(".sst")) unused.insert(name);
  }
  std::vector<rocksdb::LiveFileMetaData> live;
  db.GetLiveFilesMetaData(&live);
  for (const rocksdb::LiveFileMetaData& file : live) unused.erase(file.relative_filename);
  return unused;
}

}  // namespace

Compactor::Compactor(Setup setup, Store& store)
    : setup_(std::move(setup)), store_(store), view_(ViewOf(store)), db_path_(setup_.data.db_path()), thread_([this] {
        Run();
      }) {}

Compactor::~Compactor() {
  stopped_ = true;
  pace_.Stop();
  thread_.join();
}

Compactor::State Compactor::state() const {
  MutexLock lock(mu_);
  return state_;
}

void Compactor::Report(std::string detail, bool blocked) {
  if (blocked && !next_.blocked)
    LogFor("store").warn("compaction blocked reason=\"{}\" partition={}", detail, setup_.partition);
  next_.finished_id = progress_.finished_id;
  next_.finish_time = progress_.finish_time;
  next_.detail = std::move(detail);
  next_.blocked = blocked;
  {
    MutexLock lock(mu_);
    if (std::exchange(state_, next_) == next_) return;
  }
  setup_.on_change();
}

absl::Status Compactor::Await(const std::string& detail, absl::FunctionRef<absl::StatusOr<bool>()> is_done) {
  do {
    ASSIGN_OR_RETURN(const bool done, is_done());
    if (done) return absl::OkStatus();
    Report(detail);
  } while (pace_.Wait(kPollInterval));
  return absl::CancelledError("the store is closing");
}

void Compactor::Run() {
  do {
    const absl::Status status = Advance();
    if (!stopped_) Report(std::string(status.message()), /*blocked=*/!status.ok());
  } while (pace_.Wait(kIdleInterval));
}

absl::Status Compactor::Advance() {
  // Unlike a read of the store itself, a failed read of a snapshot does not stop commits.
  ASSIGN_OR_RETURN(const auto request, ReadCompactionRecord(*store_.Snapshot(), Keys(setup_.partition)));
  if (std::exchange(next_.request_id, request.id()) != request.id()) retry_at_ = absl::ZeroDuration();
  next_.needs_budget = request.swept_id() != request.id() && !request.failed();
  if (request.swept_id() != progress_.finished_id) {
    ASSIGN_OR_RETURN(progress_, ProgressFile::Read(db_path_));
  }
  if (request.swept_id() == progress_.finished_id) return absl::OkStatus();
  if (progress_.rewritten_id != progress_.finished_id) {
    // A blocked compaction must not keep a later one from freeing space.
    absl::Status removed = RemoveCopies(request.delete_archived_logs());
    if (removed.ok() || stopped_ || progress_.rewritten_id == request.swept_id()) return removed;
  }
  const absl::Duration start = ElapsedNow();
  if (start < retry_at_) return rewrite_error_;
  rewrite_error_ = RewriteStore(request);
  if (rewrite_error_.ok()) return RemoveCopies(request.delete_archived_logs());
  retry_at_ = ElapsedNow() + std::max(kRetryPause, kPausePerFailedWork * (ElapsedNow() - start));
  return rewrite_error_;
}

absl::Status Compactor::RewriteStore(const records::CompactionRecord& request) {
  const uint64_t sequence = view_.db->GetLatestSequenceNumber();
  RETURN_IF_ERROR(VerifyStore());
  // A backup keeps RocksDB from deleting the files that are replaced.
  RETURN_IF_ERROR(Await(kAwaitsBackup, [&] { return !setup_.is_backing_up(); }));
  RETURN_IF_ERROR(Await("waiting for earlier reads to finish", [&] {
    uint64_t oldest = 0;
    return view_.db->GetIntProperty(rocksdb::DB::Properties::kOldestSnapshotSequence, &oldest) &&
           (oldest == 0 || oldest >= sequence);
  }));
  ProgressFile progress = progress_;
  ASSIGN_OR_RETURN(progress.first_clean_log, Flush());
  // One family may free the space that another needs.
  std::vector<size_t> postponed;
  for (size_t family = 0; family < view_.families.size(); ++family) {
    Report(fmt::format("rewriting table files ({} of {})", family + 1, view_.families.size()));
    absl::Status status = RewriteTables(view_, family, sequence, stopped_);
    if (absl::IsResourceExhausted(status)) {
      postponed.push_back(family);
    } else if (!status.ok()) {
      return status;
    }
  }
  for (const size_t family : postponed) RETURN_IF_ERROR(RewriteTables(view_, family, sequence, stopped_));
  RETURN_IF_ERROR(AwaitObsoleteTables());
  const auto logs_are_gone = [&]() -> absl::StatusOr<bool> {
    if (setup_.is_backing_up()) return false;
    ASSIGN_OR_RETURN(const bool remain, HasLoggedWrites(db_path_, progress.first_clean_log));
    if (remain) RETURN_IF_ERROR(Flush().status());
    return !remain;
  };
  RETURN_IF_ERROR(Await("waiting for old write-ahead logs to be released", logs_are_gone));
  ASSIGN_OR_RETURN(progress.stale_manifest, CurrentManifestName(db_path_));
  progress.rewritten_id = request.swept_id();
  progress.swept_sequence = request.swept_sequence();
  RETURN_IF_ERROR(progress.Write(db_path_));
  progress_ = progress;
  return absl::OkStatus();
}

// A compaction that reads a corrupt file stops all commits, and would do so again after every restart.
absl::Status Compactor::VerifyStore() {
  Report("verifying checksums");
  ASSIGN_OR_RETURN(const ScrubResult scrub, ScrubStore(store_, pace_));
  for (const std::string& finding : scrub.damage) {
    if (finding.starts_with("archive/")) continue;
    setup_.on_corruption();
    return absl::DataLossError(fmt::format("the store must be repaired first: {}", finding));
  }
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> Compactor::Flush() {
  uint64_t bytes = 0;
  view_.db->GetAggregatedIntProperty(rocksdb::DB::Properties::kCurSizeAllMemTables, &bytes);
  ASSIGN_OR_RETURN(const DiskSpace space, GetDiskSpace(db_path_));
  if (space.free < bytes) {
    return absl::ResourceExhaustedError(
        fmt::format("at least {} of free disk space is needed; free some space", FormatSize(bytes)));
  }
  ASSIGN_OR_RETURN(const uint64_t before, CurrentLog(*view_.db));
  RETURN_IF_ERROR(ToStatus(view_.db->Flush(rocksdb::FlushOptions(), view_.families)));
  ASSIGN_OR_RETURN(const uint64_t after, CurrentLog(*view_.db));
  // RocksDB continues with the same log only if it had no data.
  return std::min(before + 1, after);
}

absl::Status Compactor::AwaitObsoleteTables() {
  ASSIGN_OR_RETURN(std::set<std::string> pending, UnusedTables(*view_.db));
  return Await("waiting for reads and backups to release old table files", [&]() -> absl::StatusOr<bool> {
    ASSIGN_OR_RETURN(const std::set<std::string> unused, UnusedTables(*view_.db));
    std::erase_if(pending, [&](const std::string& name) { return !unused.contains(name); });
    return pending.empty();
  });
}

absl::Status Compactor::RemoveCopies(bool delete_archived_logs) {
  // First, because a store with a short replication log reopens faster.
  if (setup_.log_base) {
    next_.erase_log_through = progress_.swept_sequence;
    RETURN_IF_ERROR(
        Await("truncating the replication log", [&] { return setup_.log_base() >= progress_.swept_sequence; }));
  }
  RETURN_IF_ERROR(ReplaceManifest());
  RETURN_IF_ERROR(setup_.log_base ? RemoveClusterCopies(delete_archived_logs)
                                  : RemoveArchivedLogs(delete_archived_logs));
  RETURN_IF_ERROR(RemoveInfoLogs());
  ProgressFile progress = progress_;
  progress.finished_id = progress.rewritten_id;
  progress.finish_time = ToMicros(WallNow());
  RETURN_IF_ERROR(progress.Write(db_path_));
  progress_ = progress;
  LogFor("store").info("compaction finished id={} partition={}", progress.finished_id, setup_.partition);
  return absl::OkStatus();
}

// The MANIFEST has the first and last key of every table file since the store was opened, and only reopening replaces
// it.
absl::Status Compactor::ReplaceManifest() {
  if (progress_.stale_manifest.empty()) return absl::OkStatus();
  absl::Status status = Await("waiting to reopen the store", [&]() -> absl::StatusOr<bool> {
    ASSIGN_OR_RETURN(const std::string current, CurrentManifestName(db_path_));
    const bool reopens = current == progress_.stale_manifest && !setup_.is_backing_up();
    next_.reopen_for_id = reopens ? progress_.rewritten_id : 0;
    ASSIGN_OR_RETURN(const bool exists, FileExists(db_path_ + "/" + progress_.stale_manifest));
    return !exists;
  });
  next_.reopen_for_id = 0;
  return status;
}

// RocksDB logs the bounds of manual compactions in hexadecimal.
absl::Status Compactor::RemoveInfoLogs() {
  std::static_pointer_cast<RocksDbDiary>(view_.db->GetDBOptions().info_log)->Rotate();
  ASSIGN_OR_RETURN(const std::vector<std::string> names, ListDirectory(db_path_));
  for (const std::string& name : names) {
    if (name.starts_with("LOG.old")) RETURN_IF_ERROR(RemoveFile(fmt::format("{}/{}", db_path_, name)));
  }
  return absl::OkStatus();
}

absl::Status Compactor::RemoveClusterCopies(bool delete_archived_logs) {
  const ClusterFolder folder(setup_.data);
  for (const std::string& path : {folder.incoming_path(), folder.outgoing_path()}) {
    RETURN_IF_ERROR(Await("waiting for a copy of the store to finish", [&]() -> absl::StatusOr<bool> {
      ASSIGN_OR_RETURN(const std::vector<std::string> names, ListDirectory(path));
      return names.empty();
    }));
  }
  // A store that is replaced later is compacted again, but the logs that were archived since then must stay.
  ASSIGN_OR_RETURN(const ProgressFile earlier, ProgressFile::Read(folder.path()));
  if (earlier.rewritten_id == progress_.rewritten_id) return absl::OkStatus();
  RETURN_IF_ERROR(RemoveArchivedLogs(delete_archived_logs));
  ASSIGN_OR_RETURN(const std::vector<std::string> quarantined, ListDirectory(folder.quarantine_path()));
  if (!quarantined.empty()) {
    return absl::FailedPreconditionError(fmt::format(
        "{} contains a replaced store; delete that directory once you no longer need it", folder.quarantine_path()));
  }
  return progress_.Write(folder.path());
}

absl::Status Compactor::RemoveArchivedLogs(bool at_once) {
  RETURN_IF_ERROR(Await(kAwaitsBackup, [&] { return !setup_.is_backing_up(); }));
  const absl::Duration keep = at_once ? absl::ZeroDuration() : setup_.keep_logs;
  ASSIGN_OR_RETURN(const absl::Duration archived, ExpireLogs(db_path_ + "/archive", progress_.first_clean_log, keep));
  ASSIGN_OR_RETURN(const absl::Duration retained, ExpireLogs(RetainedLogsPath(db_path_), UINT64_MAX, keep));
  const absl::Duration left = std::max(archived, retained);
  if (left == absl::ZeroDuration()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("backup.keep_logs retains write-ahead logs for another {}; wait, or run: penstock storage compact "
                  "--delete-archived-logs",
                  penstock::FormatDuration(absl::Ceil(left, absl::Minutes(1)))));
}

}  // namespace penstock::broker::compaction
