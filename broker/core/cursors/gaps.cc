#include "broker/core/cursors/gaps.h"

#include <algorithm>

#include "broker/core/cursors/commands.h"

namespace penstock::broker::cursors {
namespace {

using GapRecord = records::SourceRecord::Gap;

template <class Predicate>
void EraseGaps(records::SourceRecord* record, Predicate predicate) {
  auto& gaps = *record->mutable_gaps();
  gaps.erase(std::remove_if(gaps.begin(), gaps.end(), predicate), gaps.end());
}

}  // namespace

void AddGap(const std::string& message, Time time, records::SourceRecord* record) {
  EraseGaps(record, [&](const GapRecord& other) { return other.message() == message; });
  if (record->gaps_size() >= kGapsMax) record->mutable_gaps()->DeleteSubrange(0, 1);
  record->set_last_gap_number(record->last_gap_number() + 1);
  GapRecord& gap = *record->add_gaps();
  gap.set_number(record->last_gap_number());
  gap.set_time(time);
  gap.set_message(message);
}

void AcknowledgeGaps(uint64_t last_number, records::SourceRecord* record) {
  EraseGaps(record, [&](const GapRecord& gap) { return last_number == 0 || gap.number() <= last_number; });
}

}  // namespace penstock::broker::cursors
