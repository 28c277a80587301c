#include "broker/core/state/clock_note.h"

#include "broker/storage/keys.h"
#include "broker/storage/records.h"

namespace penstock::broker {

absl::StatusOr<ClockNote> ReadClockNote(const StoreReader& store, uint8_t partition) {
  const auto record = GetRecord<records::ClockRecord>(store, Family::kMeta, Keys(partition).Clock());
  if (absl::IsNotFound(record.status())) return ClockNote();
  if (!record.ok()) return record.status();
  return ClockNote{record->boot(), record->base(), record->offset()};
}

}  // namespace penstock::broker
