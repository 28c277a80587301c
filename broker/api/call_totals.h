#ifndef PENSTOCK_BROKER_API_CALL_TOTALS_H_
#define PENSTOCK_BROKER_API_CALL_TOTALS_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/status/status.h"

namespace penstock::broker {

struct Method;

// Counts the finished calls of one transport by method and status code. Thread-safe and lock-free.
class CallTotals {
 public:
  struct Row {
    std::string_view method;  // without its service
    absl::StatusCode code;
    uint64_t calls;
  };

  CallTotals();

  // REQUIRES: `method` is an element of Methods().
  void Add(const Method& method, absl::StatusCode code);
  // Omits counts of 0.
  std::vector<Row> Read() const;

 private:
  static constexpr size_t kCodes = static_cast<size_t>(absl::StatusCode::kUnauthenticated) + 1;

  std::vector<std::array<std::atomic<uint64_t>, kCodes>> counts_;  // in the order of Methods()
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_CALL_TOTALS_H_
