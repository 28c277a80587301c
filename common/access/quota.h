#ifndef PENSTOCK_COMMON_ACCESS_QUOTA_H_
#define PENSTOCK_COMMON_ACCESS_QUOTA_H_

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/names.h"

namespace penstock {

struct YamlNode;

// An entry of the access file's `quotas` (docs/operations/quotas.md). A limit of 0 means no limit.
struct Quota {
  std::string name;
  std::vector<std::string> queues;  // patterns
  uint64_t stored_bytes = 0;
  double enqueue_rate = 0;  // tasks per second

  bool Covers(std::string_view queue) const {
    return std::any_of(queues.begin(), queues.end(), [&](const auto& pattern) { return FitsPattern(pattern, queue); });
  }
  // For the audit log, and for comparing the files of brokers.
  std::string Describe() const;
  friend bool operator==(const Quota&, const Quota&) = default;
};

// Returns the quotas in name order. `list` may be null.
absl::StatusOr<std::vector<Quota>> ReadQuotas(const YamlNode* list);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_ACCESS_QUOTA_H_
