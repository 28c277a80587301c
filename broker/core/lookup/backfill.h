#ifndef PENSTOCK_BROKER_CORE_LOOKUP_BACKFILL_H_
#define PENSTOCK_BROKER_CORE_LOOKUP_BACKFILL_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::lookup {

// Builds the key index of a store that has none: after an upgrade from formats 3 to 5, and after a repair. Then it
// migrates the failed tasks of formats before 7; see tasks/unscoped_keys.h.
class Backfill {
 public:
  explicit Backfill(CoreContext& context) : context_(context) {}

  // Loads the progress, and sets CoreContext::key_index_built.
  absl::Status Restore();
  // Does a bounded amount of work. REQUIRES: no task has ended in this batch.
  void Tick(Lifecycle& lifecycle);
  // After Restore: whether the progress is the one with which format 6 ended. No Tick stores it.
  bool follows_format6() const;
  bool done() const { return done_; }
  Time next_due() const { return done_ ? kNever : retry_time_; }

 private:
  // Reduces the budget by the bytes that it reads.
  absl::Status AdvancePhase(Lifecycle& lifecycle, int64_t* budget);
  void SetPhase(uint8_t phase);
  absl::Status MigrateValue(Lifecycle& lifecycle, std::string_view key, std::string_view value);
  absl::Status IndexValue(Family family, std::string_view key, std::string_view value);
  absl::Status IndexBlock(BlockId id);

  CoreContext& context_;
  uint8_t phase_ = 0;
  bool done_ = false;
  std::string next_key_;
  Time retry_time_ = 0;
};

}  // namespace penstock::broker::lookup

#endif  // PENSTOCK_BROKER_CORE_LOOKUP_BACKFILL_H_
