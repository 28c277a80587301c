#include "broker/api/call_totals.h"

#include "broker/api/methods.h"

namespace penstock::broker {

CallTotals::CallTotals() : counts_(Methods().size()) {}

void CallTotals::Add(const Method& method, absl::StatusCode code) {
  // The code of a forwarded stream comes from another broker.
  if (static_cast<size_t>(code) >= kCodes) code = absl::StatusCode::kUnknown;
  const auto index = static_cast<size_t>(&method - Methods().data());
  counts_[index][static_cast<size_t>(code)].fetch_add(1, std::memory_order_relaxed);
}

std::vector<CallTotals::Row> CallTotals::Read() const {
  std::vector<Row> rows;
  for (size_t index = 0; index < counts_.size(); ++index) {
    const std::string_view name = Methods()[index].name;
    for (size_t code = 0; code < kCodes; ++code) {
      const uint64_t calls = counts_[index][code].load(std::memory_order_relaxed);
      if (calls > 0) rows.push_back({name.substr(name.rfind('.') + 1), static_cast<absl::StatusCode>(code), calls});
    }
  }
  return rows;
}

}  // namespace penstock::broker
