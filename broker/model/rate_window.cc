#include "broker/model/rate_window.h"

#include <algorithm>

namespace penstock::broker {

Time RateWindow::AvailableAt(const WindowEntries& entries, uint64_t amount) const {
  uint64_t total = std::min<uint64_t>(amount, limit);
  for (auto entry = entries.rbegin(); entry != entries.rend(); ++entry) {
    total += entry->amount;
    if (total > limit) return entry->end;
  }
  return 0;
}

int64_t RateWindow::Available(const WindowEntries& entries, Time now) const {
  int64_t available = limit;
  for (const WindowEntry& entry : entries) {
    if (entry.end > now) available -= static_cast<int64_t>(entry.amount);
  }
  return available;
}

void RateWindow::Reserve(Time now, Time start, uint64_t amount, WindowEntries* entries) const {
  if (period == 0 || amount == 0) return;
  std::erase_if(*entries, [now](const WindowEntry& entry) { return entry.end <= now; });
  const Span slice = (period + kSlices - 1) / kSlices;
  const Time end = start + period;
  if (entries->empty() || entries->back().end / slice < end / slice) entries->emplace_back();
  WindowEntry& last = entries->back();
  last.end = std::max(last.end, end);
  last.amount += amount;
}

void RateWindow::Refund(Time taken_at, Time now, uint64_t amount, WindowEntries* entries) const {
  const Time end = taken_at + period;
  const auto entry = std::ranges::find_if(*entries, [end](const WindowEntry& one) { return one.end >= end; });
  if (end <= now || entry == entries->end()) return;
  entry->amount -= std::min(entry->amount, amount);
  if (entry->amount == 0) entries->erase(entry);
}

}  // namespace penstock::broker
