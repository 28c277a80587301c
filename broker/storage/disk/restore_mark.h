#ifndef PENSTOCK_BROKER_STORAGE_DISK_RESTORE_MARK_H_
#define PENSTOCK_BROKER_STORAGE_DISK_RESTORE_MARK_H_

// The file RESTORED in a data directory, which identifies data that is unchanged since a restore.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "broker/storage/applied.h"
#include "broker/storage/store.h"

namespace penstock::broker {

struct RestoreMark {
  uint8_t partition = 0;
  Applied commit;  // the last one that was restored, with its original epoch
};

absl::Status WriteRestoreMark(const std::string& data_dir, const RestoreMark& mark);
// Absent unless `store` is known to be still at the restored commit.
std::optional<RestoreMark> ReadRestoreMark(const std::string& data_dir, const StoreReader& store);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_RESTORE_MARK_H_
