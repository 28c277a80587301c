#include "broker/storage/disk/salvage.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <memory>
#include <set>

#include "broker/storage/disk/read_only_db.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/disk/tolerant_scan.h"
#include "broker/storage/disk/wal_commits.h"
#include "broker/storage/disk/wal_recovery.h"
#include "broker/storage/envelope.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "rocksdb/cache.h"
#include "rocksdb/env.h"
#include "rocksdb/sst_file_reader.h"

namespace penstock::broker {
namespace {

constexpr size_t kCommitBytes = 1 << 20;
constexpr size_t kCacheBytes = 16 << 20;

// Takes what is right in a family's table files into the store.
absl::Status ReadTables(const ReadOnlyDb& db, Family family, Store* to, SalvageReport* report) {
  const char* const name = kFamilyNames[static_cast<size_t>(family)];
  absl::Status status;
  CommitBatch batch;
  const auto flush = [&] {
    if (status.ok()) status = to->Commit(batch, /*sync=*/false);
    batch.Clear();
  };
  TolerantScan(
      db.db(), db.families()[static_cast<size_t>(family)],
      [&](std::string_view key, std::string_view value, bool checked) {
        if (HasEnvelope(family, key)) {
          if (const auto body = OpenValue(key, value); !body.ok()) {
            report->damage.push_back(DamageOf(family, key, std::string(body.status().message())));
            return;
          }
        } else if (!checked) {
          return;  // nothing vouches for it; what stands there is derived from elsewhere
        }
        ++report->values;
        batch.Put(family, key, value);
        if (batch.bytes() >= kCommitBytes) flush();
      },
      [&](std::string_view after, std::string_view next, bool readable, const absl::Status& error) {
        if (readable) return;  // entry by entry
        const std::string end = next.empty() ? "" : fmt::format(" and before {}", Hex(next));
        report->damage.push_back({"", name, Hex(after), TaskId(),
                                  fmt::format("data is unreadable after this key{}: {}", end, ToStd(error.message()))});
      });
  flush();
  return status;
}

// A database of the table files that can be opened, made anew in `copy` with RocksDB's own repair. `wanted`: their
// names, or empty for all. The originals are linked or copied, never written to.
absl::Status RebuildManifest(const std::string& db_path, const std::string& copy, const std::set<std::string>& wanted) {
  std::error_code error;
  std::filesystem::create_directories(copy, error);
  for (const auto& entry : std::filesystem::directory_iterator(db_path, error)) {
    const std::string name = entry.path().filename().string();
    if (entry.path().extension() != ".sst" || (!wanted.empty() && !wanted.contains(name))) continue;
    std::error_code failed;
    const std::filesystem::path target = std::filesystem::path(copy) / name;
    std::filesystem::create_hard_link(entry.path(), target, failed);
    if (failed) std::filesystem::copy_file(entry.path(), target, failed);
    if (failed)
      return absl::UnavailableError(fmt::format("cannot copy {}: {}", entry.path().string(), failed.message()));
  }
  if (error) return absl::UnavailableError(fmt::format("cannot list {}: {}", db_path, error.message()));
  RocksDbStoreOptions options;
  const auto cache = rocksdb::NewLRUCache(kCacheBytes);
  rocksdb::DBOptions db_options = MakeDbOptions(options, cache);
  db_options.info_log = MakeReadOnlyDbOptions(nullptr).info_log;
  return ToStatus(rocksdb::RepairDB(copy, db_options, MakeFamilies(options, cache)));
}

// Opens what can be opened of the table files, anew from copies if need be.
absl::StatusOr<std::unique_ptr<ReadOnlyDb>> OpenTables(const std::string& db_path, const std::string& scratch,
                                                       SalvageReport* report) {
  std::set<std::string> wanted;
  ASSIGN_OR_RETURN(const std::vector<WalScan> logs, ScanWalFolder(db_path));
  rocksdb::Env* const env = rocksdb::Env::Default();
  const auto manifest = JudgeManifest(db_path, env, logs);
  auto db = manifest.ok() ? ReadOnlyDb::Open(db_path, env, *manifest, /*without_logs=*/true) : manifest.status();
  if (db.ok()) {
    // One that cannot even be opened hides its whole family, if it is in level 0.
    std::vector<rocksdb::LiveFileMetaData> files;
    (*db)->db().GetLiveFilesMetaData(&files);
    const rocksdb::Options options(MakeReadOnlyDbOptions(env), rocksdb::ColumnFamilyOptions());
    for (const rocksdb::LiveFileMetaData& file : files) {
      const rocksdb::Status status = rocksdb::SstFileReader(options).Open(file.db_path + file.name);
      if (status.ok()) {
        wanted.insert(file.name.substr(1));
      } else {
        report->damage.push_back({file.name.substr(1), file.column_family_name, "", TaskId(),
                                  "the file cannot be opened: " + status.ToString()});
      }
    }
    if (wanted.size() == files.size()) return db;
  } else {
    report->damage.push_back(
        {"", "", "", TaskId(), "RocksDB cannot open the database: " + std::string(db.status().message())});
  }
  report->manifest_rebuilt = true;
  const std::string copy = scratch + "/tables";
  RETURN_IF_ERROR(Annotate(RebuildManifest(db_path, copy, wanted), "cannot rebuild the list of table files"));
  return ReadOnlyDb::Open(copy, env, {});
}

// Every whole commit of the logs. `needed`: see BeneathLogs::first_by_family; empty if that is not known.
absl::Status ReadLogs(const std::string& db_path, const std::map<uint32_t, uint64_t>& needed, Store* to,
                      SalvageReport* report) {
  ASSIGN_OR_RETURN(const std::vector<WalScan> scans, ScanWalFolder(db_path));
  bool damaged = false;
  uint64_t last = 0;
  for (const WalScan& scan : scans) {
    ASSIGN_OR_RETURN(const std::string content, ReadWholeFile(scan.path));
    absl::Status failed;
    ForEachWalRecord(content, /*damaged_too=*/true, [&](std::string_view payload, const WalRecordState& record) {
      LoggedCommit commit;
      if (record.damaged) {
        commit = ParseDamagedCommit(payload, [&](Family family, std::string_view key) {
          report->damage.push_back(DamageOf(family, key, "its value in the write-ahead log is corrupt", scan.path));
        });
      } else {
        absl::StatusOr<LoggedCommit> parsed = ParseLoggedCommit(payload);
        if (!parsed.ok()) return true;
        commit = *std::move(parsed);
      }
      CommitBatch taken;
      commit.writes.ForEach([&](CommitBatch::Operation operation) {
        // What a family has in its table files already must not be set back to an older state.
        const auto first = needed.find(static_cast<uint32_t>(operation.family));
        if (first != needed.end() && scan.number < first->second) return;
        // The key may have been put twice here.
        if (operation.kind == CommitBatch::Kind::kSingleDelete) operation.kind = CommitBatch::Kind::kDelete;
        taken.Add(operation);
      });
      failed = to->Commit(taken, /*sync=*/false);
      if (!failed.ok()) return false;
      if (!commit.applied) return true;
      ++report->log_commits;
      report->log_commits_behind += damaged || record.behind_damage;
      const uint64_t sequence = commit.applied->sequence;
      if (last != 0 && sequence > last + 1) report->log_gaps.emplace_back(last + 1, sequence - 1);
      last = std::max(last, sequence);
      return true;
    });
    RETURN_IF_ERROR(failed);
    if (scan.damaged() && !damaged) {
      damaged = true;
      report->log_damage = fmt::format("{}, byte {}", scan.path, scan.intact_bytes);
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<SalvageReport> SalvageDb(const std::string& db_path, const std::string& scratch, Store* to) {
  SalvageReport report;
  std::map<uint32_t, uint64_t> needed;
  if (auto beneath = LookBeneathLogs(db_path, rocksdb::Env::Default(), {}); beneath.ok()) {
    needed = beneath->first_by_family;
  }
  const auto db = OpenTables(db_path, scratch, &report);
  if (db.ok()) {
    for (int family = 0; family < kFamilyCount; ++family) {
      RETURN_IF_ERROR(ReadTables(**db, static_cast<Family>(family), to, &report));
    }
  } else {
    report.damage.push_back({"", "", "", TaskId(), std::string(db.status().message())});
  }
  RETURN_IF_ERROR(ReadLogs(db_path, needed, to, &report));
  if (report.values + report.log_commits == 0) {
    return absl::DataLossError(fmt::format("no readable data in {}; restore a backup", db_path));
  }
  return report;
}

}  // namespace penstock::broker
