#include "broker/cluster/repair/verify_copy.h"

#include <memory>
#include <vector>

#include "broker/cluster/repair/checked_store.h"
#include "broker/storage/disk/read_only_db.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/disk/wal_recovery.h"
#include "common/status.h"
#include "rocksdb/db.h"
#include "rocksdb/env.h"
#include "rocksdb/sst_file_reader.h"

namespace penstock::broker::repair {
namespace {

absl::Status VerificationCancelled() { return absl::CancelledError("the verification was cancelled"); }

// A scan does not read filters, or blocks that hold only overwritten values.
absl::Status VerifyTables(const std::string& db_path, absl::FunctionRef<bool()> keep_going) {
  ASSIGN_OR_RETURN(const WalVerdict verdict, JudgeWal(db_path, rocksdb::Env::Default()));
  ASSIGN_OR_RETURN(const std::unique_ptr<ReadOnlyDb> db, OpenJudged(db_path, verdict));
  std::vector<rocksdb::LiveFileMetaData> tables;
  db->db().GetLiveFilesMetaData(&tables);
  rocksdb::Options options;
  options.info_log = db->db().GetDBOptions().info_log;
  for (const rocksdb::LiveFileMetaData& table : tables) {
    if (!keep_going()) return VerificationCancelled();
    rocksdb::SstFileReader reader(options);
    RETURN_IF_ERROR(ToStatus(reader.Open(table.db_path + table.name)));
    RETURN_IF_ERROR(ToStatus(reader.VerifyChecksum()));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<Applied> VerifyCopy(const std::string& db_path, absl::FunctionRef<bool()> keep_going) {
  RETURN_IF_ERROR(VerifyTables(db_path, keep_going));
  ASSIGN_OR_RETURN(const std::unique_ptr<Store> store, OpenReadOnlyStore(db_path, /*damaged_too=*/false));
  for (int number = 0; number < kFamilyCount; ++number) {
    const auto family = static_cast<Family>(number);
    absl::Status status;
    RETURN_IF_ERROR(store->Scan(family, "", "", [&](std::string_view key, std::string_view value) {
      status = keep_going() ? CheckValue(family, key, value) : VerificationCancelled();
      return status.ok();
    }));
    RETURN_IF_ERROR(status);
  }
  ASSIGN_OR_RETURN(const std::optional<uint8_t> partition, PartitionOf(*store));
  return ReadApplied(*store, partition.value_or(0));
}

}  // namespace penstock::broker::repair
