#include "broker/storage/disk/restore_mark.h"

#include "broker/storage/disk/storage_files.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker {

absl::Status WriteRestoreMark(const std::string& data_dir, const RestoreMark& mark) {
  return ReplaceFile(rocksdb::Env::Default(), data_dir, "RESTORED",
                     fmt::format("partition={}\nepoch={}\nsequence={}\nhash={}\n", mark.partition, mark.commit.epoch,
                                 mark.commit.sequence, mark.commit.hash));
}

std::optional<RestoreMark> ReadRestoreMark(const std::string& data_dir, const StoreReader& store) {
  const Fields fields = ParseFields(ReadWholeFile(data_dir + "/RESTORED").value_or(""));
  if (fields.empty()) return std::nullopt;
  const auto partition = static_cast<uint8_t>(NumberOf(fields, "partition"));
  absl::StatusOr<Applied> commit = ReadApplied(store, partition);
  if (!commit.ok() || commit->sequence != NumberOf(fields, "sequence") || commit->hash != NumberOf(fields, "hash")) {
    return std::nullopt;
  }
  commit->epoch = NumberOf(fields, "epoch");
  return RestoreMark{partition, *commit};
}

}  // namespace penstock::broker
