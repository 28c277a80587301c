#ifndef PENSTOCK_BROKER_CORE_STATE_CHECKPOINT_H_
#define PENSTOCK_BROKER_CORE_STATE_CHECKPOINT_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "broker/core/state/core_context.h"
#include "broker/core/state/state_codec.h"
#include "common/status.h"

namespace penstock::broker {

// As StoreReader::Scan, until the first error of `visit`, which it returns. `reader`: a StoreReader or a CommitBuilder.
template <class Reader>
absl::Status ScanEach(const Reader& reader, Family family, std::string_view begin, std::string_view end,
                      absl::FunctionRef<absl::Status(std::string_view key, std::string_view value)> visit) {
  absl::Status status;
  RETURN_IF_ERROR(reader.Scan(family, begin, end, [&](std::string_view key, std::string_view value) {
    status = visit(key, value);
    return status.ok();
  }));
  return status;
}

// Adds what the record of a type or queue says: a recovery begins with them.
absl::Status RestoreType(std::string_view key, std::string_view value, CoreState* state);
absl::Status RestoreQueue(std::string_view key, std::string_view value, CoreState* state);

// How a core comes back: the last checkpoint, and the deltas of the commits after it. A checkpoint is begun when the
// deltas since the last have outgrown it, so its cost stays a small part of theirs. It is stored in pieces, one a
// commit, so that a million lanes hold nobody up. It counts when the last of them is stored; until then the one before
// does, whose pieces, deltas and segments of lanes stay. A small one has a single piece, in place of its commit's
// delta.
class Checkpointer {
 public:
  explicit Checkpointer(CoreContext& context) : context_(context) {}

  // Rebuilds the state from the store, up to commit `applied`.
  absl::Status Recover(const StoreReader& store, uint64_t applied);

  // Ends a batch: stores its delta, and a piece of a checkpoint if one is due.
  void Store();
  // The next batch begins a checkpoint.
  void Demand() { demanded_ = true; }
  // A lane that is over stays until a checkpoint. Where such may be what fills limits.lanes, the batch begins one; the
  // larger they are, the less often.
  void DemandIfLanesAreFull();
  // One is demanded, or was begun and has pieces left, for which further batches are made.
  bool unfinished() const { return next_.has_value() || demanded_; }

 private:
  // The one that is being stored.
  struct Next {
    uint64_t sequence = 0;           // of the commit with its first piece
    std::deque<std::string> blocks;  // as they were then, for the next pieces; before that, no young keys
    bool has_young = false;          // all young keys; before that, no lanes
    std::string young;               // where the next piece goes on with them
    LaneId lane;                     // and with lanes
    std::vector<std::string> keys;
    size_t bytes = 0;
    std::vector<CoreState::SegmentGarbage> segments;  // that nobody reads any more once it counts
  };

  absl::Status LoadCheckpoint(const StoreReader& store, KnownLanes* known);
  void Begin();
  void StorePiece();
  void Finish();

  CoreContext& context_;
  bool demanded_ = false;
  Time next_demand_ = 0;           // elapsed
  uint64_t sequence_ = 0;          // of the checkpoint that counts; 0: none
  std::vector<std::string> keys_;  // what the next one replaces
  size_t bytes_ = 0;
  size_t lanes_ = 0;        // that it left
  size_t delta_bytes_ = 0;  // since the last one was begun
  std::optional<Next> next_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_CHECKPOINT_H_
