#ifndef PENSTOCK_BROKER_CORE_LOOKUP_BACKFILL_H_
#define PENSTOCK_BROKER_CORE_LOOKUP_BACKFILL_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::lookup {

// Builds the key index of a store that has none: after an upgrade from formats 1 to 5, and after a repair.
class Backfill {
 public:
  explicit Backfill(CoreContext& context) : context_(context) {}

  // Loads the progress, and sets CoreContext::key_index_built.
  absl::Status Restore();
  // Does a bounded amount of work. REQUIRES: no task has ended in this batch.
  void Tick();
  Time next_due() const { return context_.key_index_built ? kNever : retry_time_; }

 private:
  // Reduces the budget by the bytes that it reads.
  absl::Status AdvancePhase(int64_t* budget);
  absl::Status IndexValue(Family family, std::string_view key, std::string_view value);
  absl::Status IndexBlock(BlockId id);

  CoreContext& context_;
  uint8_t phase_ = 0;
  std::string next_key_;
  Time retry_time_ = 0;
};

}  // namespace penstock::broker::lookup

#endif  // PENSTOCK_BROKER_CORE_LOOKUP_BACKFILL_H_
