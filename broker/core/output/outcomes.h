#ifndef PENSTOCK_BROKER_CORE_OUTPUT_OUTCOMES_H_
#define PENSTOCK_BROKER_CORE_OUTPUT_OUTCOMES_H_

#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "broker/model/types.h"

namespace penstock::broker::flows {
class Journals;
}  // namespace penstock::broker::flows

namespace penstock::broker::output {

// The step outcomes that one run of a handler receives. Valid until its journal changes.
class Outcomes {
 public:
  static absl::StatusOr<Outcomes> Load(flows::Journals& journals, TaskId task, FencingToken run);

  bool Has(std::string_view step) const { return steps_.contains(step); }
  uint32_t CountThrough(uint64_t sequence) const;

 private:
  absl::flat_hash_set<std::string_view> steps_;
  std::vector<uint32_t> sequences_;  // sorted
};

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_CORE_OUTPUT_OUTCOMES_H_
