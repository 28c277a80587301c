#ifndef PENSTOCK_BROKER_STORAGE_COMPACTION_RECORD_H_
#define PENSTOCK_BROKER_STORAGE_COMPACTION_RECORD_H_

#include "absl/status/statusor.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"

namespace penstock::broker {

inline constexpr char kCompactionKind = 'v';

// A default record if no compaction was ever requested.
inline absl::StatusOr<records::CompactionRecord> ReadCompactionRecord(const StoreReader& store, const Keys& keys) {
  auto record = GetRecord<records::CompactionRecord>(store, Family::kMeta, keys.First(kCompactionKind));
  if (absl::IsNotFound(record.status())) return records::CompactionRecord();
  return record;
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_COMPACTION_RECORD_H_
