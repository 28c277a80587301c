#ifndef PENSTOCK_COMMON_PLACEMENT_H_
#define PENSTOCK_COMMON_PLACEMENT_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace penstock {

// Which partition of a cluster has which queue (docs/operations/partitions.md). A queue is in the first partition that
// has a pattern for it, and otherwise in partition 0.
class Placement {
 public:
  static constexpr size_t kPartitionsMax = 16;

  // Each entry has the patterns of one partition from 1 on, with blanks between them. InvalidArgument names the cause.
  static absl::StatusOr<Placement> Make(const std::vector<std::string>& entries);
  // Of text().
  static absl::StatusOr<Placement> Parse(std::string_view text);

  size_t partitions() const { return patterns_.size(); }
  bool divided() const { return partitions() > 1; }
  uint8_t Of(std::string_view queue) const;
  const std::vector<std::string>& patterns(uint8_t partition) const { return patterns_[partition]; }
  // "mail.* sms,reports"; empty if there is one partition.
  std::string text() const;

  // Why `queue` cannot go with what `partition` has, and what to do about it.
  std::string WhyApart(std::string_view queue, uint8_t partition) const;

  friend bool operator==(const Placement&, const Placement&) = default;

 private:
  std::vector<std::vector<std::string>> patterns_ = {std::vector<std::string>()};
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_PLACEMENT_H_
