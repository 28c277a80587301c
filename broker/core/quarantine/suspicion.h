#ifndef PENSTOCK_BROKER_CORE_QUARANTINE_SUSPICION_H_
#define PENSTOCK_BROKER_CORE_QUARANTINE_SUSPICION_H_

// When a task becomes a suspect, and when it is quarantined. See docs/guides/dead-letter-queues.md.

#include <cstdint>

#include "broker/storage/records.h"

namespace penstock::broker::quarantine {

// Counts a delivery that was lost with its worker, and sets how the next one is isolated. Returns true if the task is
// to be quarantined instead.
[[nodiscard]] bool CountLoss(uint32_t max_crashes, records::TaskRecord* record);

// Clears both counts and ends the isolation.
void ClearSuspicion(records::TaskRecord* record);

// Keeps the counts, so that a finished task still shows them.
void EndIsolation(records::TaskRecord* record);

}  // namespace penstock::broker::quarantine

#endif  // PENSTOCK_BROKER_CORE_QUARANTINE_SUSPICION_H_
