#ifndef PENSTOCK_BROKER_CORE_STATE_CLOCK_NOTE_H_
#define PENSTOCK_BROKER_CORE_STATE_CLOCK_NOTE_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "broker/model/types.h"
#include "broker/storage/store.h"

namespace penstock::broker {

// How a partition's time stands to the clocks of the machine. What the core counts and stores is partition time: it
// goes on with elapsed time, whatever is done to the machine's clock, so that no delay, retention or rate is cut short
// or drawn out. Wall time, in which people name moments and read them, is partition time and `offset`. Stored, so that
// the next start goes on from here; engine/partition_clock.h keeps it.
struct ClockNote {
  uint64_t boot = 0;  // of the machine whose elapsed time this is; 0: unknown
  Span base = 0;      // partition time when that was 0
  Span offset = 0;

  friend bool operator==(const ClockNote&, const ClockNote&) = default;
};

// As stored; nothing but zeros before a partition's first start.
absl::StatusOr<ClockNote> ReadClockNote(const StoreReader& store, uint8_t partition);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_CLOCK_NOTE_H_
