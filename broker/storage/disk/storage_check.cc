#include "broker/storage/disk/storage_check.h"

#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "broker/storage/disk/read_only_db.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/disk/tolerant_scan.h"
#include "broker/storage/disk/wal_commits.h"
#include "broker/storage/envelope.h"
#include "common/coding.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "rocksdb/env.h"
#include "rocksdb/sst_file_reader.h"

namespace penstock::broker {
namespace {

// Whose a key is, as StorageDamage::task.
TaskId TaskOfKey(Family family, std::string_view key) {
  if (key.size() < 9) return TaskId();
  Decoder decoder(key);
  const uint8_t partition = decoder.Byte();
  if (family == Family::kTasks) return TaskId(decoder.Big64());
  if (family == Family::kBlocks) return TaskId(partition, decoder.Big64(), 0);
  if (family == Family::kIndex && key[1] == 'O') return TaskId(Decoder(key.substr(2)).Big64());
  const bool ends_with_task = key[1] == 'T' || key[1] == 'D' || key[1] == 'R';
  if (family != Family::kIndex || !ends_with_task) return TaskId();
  return TaskId(Decoder(key.substr(key.size() - 8)).Big64());
}

// RocksDB's checksums, file by file: a read of values alone would not meet what lies beside them.
void CheckFiles(const ReadOnlyDb& db, StorageCheck* check) {
  std::vector<rocksdb::LiveFileMetaData> files;
  db.db().GetLiveFilesMetaData(&files);
  rocksdb::Options options;
  options.info_log = db.db().GetDBOptions().info_log;
  for (const rocksdb::LiveFileMetaData& file : files) {
    ++check->files;
    check->file_bytes += file.size;
    rocksdb::SstFileReader reader(options);
    rocksdb::Status status = reader.Open(file.db_path + file.name);
    if (status.ok()) status = reader.VerifyChecksum();
    if (status.ok()) continue;
    check->damage.push_back(
        {file.name.substr(1), file.column_family_name, "", TaskId(), std::string(ToStatus(status).message())});
  }
}

absl::Status CheckLog(const WalVerdict& verdict, StorageCheck* check) {
  check->log = verdict.state;
  check->open = verdict.report;
  if (verdict.state == WalVerdict::State::kRotten) {
    check->damage.push_back(
        {verdict.report.dropped_from, "", "", TaskId(),
         "the write-ahead log is corrupt: commits that were synced and acknowledged cannot be read"});
  }
  std::optional<Applied> previous;
  for (const WalScan& scan : verdict.scans) {
    ASSIGN_OR_RETURN(const std::string content, ReadWholeFile(scan.path));
    ForEachLoggedCommit(content, [&](const LoggedCommit& commit) {
      ++check->commits_logged;
      // A restore writes the last commit again, with a higher epoch.
      const bool restored = previous && commit.applied->sequence == previous->sequence &&
                            commit.applied->hash == previous->hash && commit.applied->epoch > previous->epoch;
      if (!previous || restored || commit.Follows(*previous)) {
        ++check->commits_chained;
      } else if (verdict.state == WalVerdict::State::kWhole) {
        check->damage.push_back(
            {scan.path, "", "", TaskId(),
             fmt::format("commit {} in the write-ahead log does not follow commit {}: the hash chain is broken",
                         commit.applied->sequence, previous->sequence)});
      }
      previous = *commit.applied;
      return true;
    });
  }
  return absl::OkStatus();
}

}  // namespace

bool HasEnvelope(Family family, std::string_view key) {
  if (family != Family::kIndex || key.size() < 2) return true;
  return key[1] != 'E' && key[1] != 'D' && key[1] != 'R';
}

StorageDamage DamageOf(Family family, std::string_view key, std::string what, std::string file) {
  return {std::move(file), kFamilyNames[static_cast<size_t>(family)], Hex(key), TaskOfKey(family, key),
          std::move(what)};
}

std::string Hex(std::string_view bytes) { return absl::BytesToHexString(ToAbsl(bytes)); }

absl::StatusOr<StorageCheck> CheckStorage(const std::string& db_path) {
  StorageCheck check;
  ASSIGN_OR_RETURN(const WalVerdict verdict, JudgeWal(db_path, rocksdb::Env::Default()));
  ASSIGN_OR_RETURN(const std::unique_ptr<ReadOnlyDb> db, OpenJudged(db_path, verdict));
  CheckFiles(*db, &check);
  RETURN_IF_ERROR(CheckLog(verdict, &check));
  for (size_t i = 0; i < kFamilyCount; ++i) {
    const auto family = static_cast<Family>(i);
    TolerantScan(
        db->db(), db->families()[i],
        [&](std::string_view key, std::string_view value, bool) {
          ++check.values[i];
          if (!HasEnvelope(family, key)) return;
          const auto body = OpenValue(key, value);
          if (!body.ok()) check.damage.push_back(DamageOf(family, key, std::string(body.status().message())));
        },
        [&](std::string_view after, std::string_view next, bool readable, const absl::Status& error) {
          const std::string reach = readable       ? ""
                                    : next.empty() ? ", and everything after it is unreadable"
                                                   : fmt::format(" and cannot be read up to {}", Hex(next));
          check.damage.push_back(
              {"", kFamilyNames[i], Hex(after), TaskId(),
               fmt::format("a block after this key is corrupt{}: {}", reach, ToStd(error.message()))});
        });
  }
  return check;
}

}  // namespace penstock::broker
