#ifndef PENSTOCK_BROKER_CORE_CURSORS_GAPS_H_
#define PENSTOCK_BROKER_CORE_CURSORS_GAPS_H_

#include <cstdint>
#include <string>

#include "broker/model/types.h"
#include "broker/storage/records.h"

namespace penstock::broker::cursors {

// Replaces a gap with the same message, and keeps the latest kGapsMax.
void AddGap(const std::string& message, Time time, records::SourceRecord* record);
// Removes the gaps up to this number, or all for 0.
void AcknowledgeGaps(uint64_t last_number, records::SourceRecord* record);

}  // namespace penstock::broker::cursors

#endif  // PENSTOCK_BROKER_CORE_CURSORS_GAPS_H_
