#ifndef PENSTOCK_BROKER_API_OUTPUT_COUNTERS_H_
#define PENSTOCK_BROKER_API_OUTPUT_COUNTERS_H_

#include <atomic>
#include <cstdint>

namespace penstock::broker::output {

struct Figures {
  uint64_t items = 0;
  uint64_t bytes = 0;
  uint64_t readers = 0;
};

// The metrics of one partition's output streams. Thread-safe.
struct Counters {
  Figures Read() const { return {items, bytes, readers}; }

  std::atomic<uint64_t> items = 0;
  std::atomic<uint64_t> bytes = 0;
  std::atomic<uint64_t> readers = 0;
};

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_API_OUTPUT_COUNTERS_H_
