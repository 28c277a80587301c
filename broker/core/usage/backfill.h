#ifndef PENSTOCK_BROKER_CORE_USAGE_BACKFILL_H_
#define PENSTOCK_BROKER_CORE_USAGE_BACKFILL_H_

#include <cstddef>

#include "absl/status/status.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::usage {

// Counts the data that an older format or --repair has stored: slots, then records, then the history.
class Backfill {
 public:
  explicit Backfill(CoreContext& context) : context_(context) {}

  // Reads about 16 blocks' worth of data. Returns false if more remains. REQUIRES: the ledger is flushed.
  bool Tick() { return context_.state.coverage().complete() || failed_ || Advance(); }

 private:
  bool Advance();
  // Each of these advances its position in `coverage` past exactly the data that it has counted.
  absl::Status CountNextBlock(Coverage* coverage);
  absl::Status CountRecords(Coverage* coverage);
  absl::Status CountHistory(Coverage* coverage);
  absl::Status CountSlots(const TaskBlock& block, const BlockState* state);
  bool has_budget() const { return spent_ < 16 * context_.options.block_bytes; }

  CoreContext& context_;
  size_t spent_ = 0;
  bool failed_ = false;  // the totals stay incomplete, and the next start retries
};

}  // namespace penstock::broker::usage

#endif  // PENSTOCK_BROKER_CORE_USAGE_BACKFILL_H_
