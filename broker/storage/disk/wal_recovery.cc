#include "broker/storage/disk/wal_recovery.h"

#include <algorithm>
#include <optional>

#include "broker/storage/applied.h"
#include "broker/storage/disk/read_only_db.h"
#include "broker/storage/disk/storage_files.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker {
namespace {

// For the message of a refusal: up to which commit the data can be read.
std::string DescribeReadableCommits(const std::string& path, rocksdb::Env* env, const ManifestVerdict& manifest) {
  const std::string key = AppliedKey(0);
  std::string value;
  const auto probe = ReadOnlyDb::Open(path, env, manifest);
  if (!probe.ok() || !(*probe)->db().Get(rocksdb::ReadOptions(), key, &value).ok()) return "";
  const absl::StatusOr<Applied> applied = DecodeApplied(key, value);
  return applied.ok() ? fmt::format("; partition 0 is readable up to commit {}", applied->sequence) : "";
}

struct Damage {
  size_t file = 0;      // index into the scans
  uint64_t offset = 0;  // in that file
  // The sequence number of the first commit that cannot be read; 0 if that is not known.
  uint64_t sequence = 0;
  bool records_behind = false;
};

// The first place where the logs, read as one, are not whole: a damaged file, or records that are missing between two
// files.
std::optional<Damage> FindDamage(const std::vector<WalScan>& scans) {
  std::optional<Damage> damage;
  uint64_t next = 0;
  size_t last_with_records = 0;
  for (size_t i = 0; i < scans.size(); ++i) {
    const WalScan& scan = scans[i];
    if (damage) {
      damage->records_behind = damage->records_behind || scan.records + scan.records_behind > 0;
      continue;
    }
    if (scan.records > 0) {
      if (next != 0 && scan.first_sequence > next) {
        damage = Damage{last_with_records, scans[last_with_records].bytes, next, /*records_behind=*/true};
        continue;
      }
      next = scan.next_sequence;
      last_with_records = i;
    }
    if (scan.damaged()) damage = Damage{i, scan.intact_bytes, next, scan.records_behind > 0};
  }
  return damage;
}

// Removes everything behind the damage: the later files first, so that a crash in between leaves a torn tail again.
absl::Status CutTail(const WalVerdict& verdict, const std::string& folder) {
  const std::vector<WalScan>& scans = verdict.scans;
  for (size_t i = scans.size() - 1; i > verdict.damaged_file; --i) {
    RETURN_IF_ERROR(RemoveFile(scans[i].path));
  }
  RETURN_IF_ERROR(SyncFolder(folder));
  return CutFile(scans[verdict.damaged_file].path, verdict.damaged_offset);
}

}  // namespace

absl::StatusOr<WalVerdict> JudgeWal(const std::string& db_path, rocksdb::Env* env) {
  WalVerdict verdict;
  OpenReport& report = verdict.report;
  ASSIGN_OR_RETURN(verdict.scans, ScanWalFolder(db_path));
  std::vector<WalScan>& scans = verdict.scans;
  report.wal_files = scans.size();
  for (const WalScan& scan : scans) report.wal_bytes += scan.bytes;
  ASSIGN_OR_RETURN(verdict.manifest, JudgeManifest(db_path, env, scans));
  if (verdict.manifest.manifest.empty()) {
    // RocksDB takes a folder without CURRENT for a new database and would delete what lies there.
    ASSIGN_OR_RETURN(const bool has_tables, HasTables(db_path));
    if (has_tables || !scans.empty()) {
      return absl::DataLossError(
          fmt::format("{} contains data, but its CURRENT file is missing. {}", db_path, kDamageAdvice));
    }
  }
  if (verdict.manifest.torn()) report.manifest_dropped_bytes = verdict.manifest.bytes - verdict.manifest.intact_bytes;

  std::optional<Damage> damage = FindDamage(scans);
  if (damage) {
    report.step = 2;
    ASSIGN_OR_RETURN(const BeneathLogs beneath, LookBeneathLogs(db_path, env, verdict.manifest));
    std::erase_if(scans, [&](const WalScan& scan) { return scan.number < beneath.first_needed_log; });
    damage = FindDamage(scans);
  }
  uint64_t synced = 0, last = 0;
  for (const WalScan& scan : scans) {
    synced = std::max(synced, scan.synced_sequence);
    if (scan.records > 0) last = scan.next_sequence - 1;
  }
  if (damage) last = std::max<uint64_t>(damage->sequence, 1) - 1;
  report.last_sequence = std::max(synced, last);
  if (!damage) return verdict;

  const bool was_on_disk = damage->sequence == 0 ? damage->records_behind : synced >= damage->sequence;
  verdict.state = was_on_disk ? WalVerdict::State::kRotten : WalVerdict::State::kTorn;
  verdict.damaged_file = damage->file;
  verdict.damaged_offset = damage->offset;
  report.dropped_from = fmt::format("{}, byte {}", scans[damage->file].path, damage->offset);
  report.dropped_bytes = scans[damage->file].bytes - damage->offset;
  for (size_t i = damage->file + 1; i < scans.size(); ++i) report.dropped_bytes += scans[i].bytes;
  return verdict;
}

absl::StatusOr<std::unique_ptr<ReadOnlyDb>> OpenJudged(const std::string& db_path, const WalVerdict& verdict) {
  auto db = ReadOnlyDb::Open(db_path, rocksdb::Env::Default(), verdict.manifest);
  if (db.ok() || verdict.state != WalVerdict::State::kRotten) return db;
  // Files may hold more than what can be read of the log: then RocksDB refuses to show the log at all.
  return ReadOnlyDb::Open(db_path, rocksdb::Env::Default(), verdict.manifest, /*without_logs=*/true);
}

absl::StatusOr<OpenReport> RecoverWal(const std::string& db_path, rocksdb::Env* env) {
  if (env == nullptr) env = rocksdb::Env::Default();
  ASSIGN_OR_RETURN(WalVerdict verdict, JudgeWal(db_path, env));
  const ManifestVerdict& manifest = verdict.manifest;
  if (verdict.state == WalVerdict::State::kRotten) {
    return absl::DataLossError(fmt::format(
        "the write-ahead log is corrupt: {}. Commits that were synced and acknowledged cannot be read{}. {}",
        verdict.report.dropped_from, DescribeReadableCommits(db_path, env, manifest), kDamageAdvice));
  }
  if (manifest.torn()) RETURN_IF_ERROR(CutFile(db_path + "/" + manifest.manifest, manifest.intact_bytes));
  if (verdict.state == WalVerdict::State::kTorn) {
    RETURN_IF_ERROR(CutTail(verdict, db_path));
    verdict.report.step = 3;
  }
  return verdict.report;
}

}  // namespace penstock::broker
