#ifndef PENSTOCK_BROKER_MODEL_RATE_WINDOW_H_
#define PENSTOCK_BROKER_MODEL_RATE_WINDOW_H_

#include <cstdint>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker {

// Units that count against a RateWindow until `end`.
struct WindowEntry {
  Time end = 0;
  uint64_t amount = 0;

  friend bool operator==(const WindowEntry&, const WindowEntry&) = default;
};

// Sorted by their ends.
using WindowEntries = std::vector<WindowEntry>;

// A sliding window that admits at most `limit` units in any `period`. An amount above the limit needs an empty window.
struct RateWindow {
  // Starts in the same slice of a period share the entry of the last one. This bounds the entries, and never admits a
  // unit early.
  static constexpr Span kSlices = 100;

  Span period = 0;  // 0: there is no window
  uint32_t limit = 0;

  // The moment from which `amount` fits.
  Time AvailableAt(const WindowEntries& entries, uint64_t amount) const;
  // Negative if the window holds more than the limit.
  int64_t Available(const WindowEntries& entries, Time now) const;
  void Take(Time now, uint64_t amount, WindowEntries* entries) const { Reserve(now, now, amount, entries); }
  // Takes an amount that is used at `start`. It counts from now on, so that nothing overtakes it.
  void Reserve(Time now, Time start, uint64_t amount, WindowEntries* entries) const;
  // Returns a part of what was taken at `taken_at`.
  void Refund(Time taken_at, Time now, uint64_t amount, WindowEntries* entries) const;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_RATE_WINDOW_H_
