#ifndef PENSTOCK_BROKER_CORE_BROKER_CORE_H_
#define PENSTOCK_BROKER_CORE_BROKER_CORE_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "broker/core/cache/young_keys.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "broker/core/options.h"
#include "broker/core/state/clock_note.h"
#include "broker/model/types.h"
#include "broker/storage/commit_batch.h"
#include "broker/storage/store.h"

namespace penstock::broker {

// What one step of the core asks for: commit `writes`, then release `effects`.
struct CoreBatch {
  uint64_t sequence = 0;  // of the commit; 0: nothing is to be written
  CommitBatch writes;
  Effects effects;
};

// One partition's state machine: commands and time go in, writes and effects come out. Deterministic: no clock, thread,
// file, socket, log line or random number inside, so the same commands at the same times give the same batches. It
// reads through the store it was recovered from, with its own batches in flight on top. One thread.
class BrokerCore {
 public:
  // Rebuilds the core from the store: checkpoint, then the deltas after it. `epoch`: under which it hands out tasks,
  // greater than any before; 0: the next (state/epochs.h). DataLoss: the store contradicts itself.
  static absl::StatusOr<std::unique_ptr<BrokerCore>> Recover(const CoreOptions& options, const StoreReader& store,
                                                             CoreNow now, uint64_t epoch = 0);
  ~BrokerCore();

  // From the next step on the clocks stand like this. What waits for a moment on the wall follows: schedules at once,
  // tasks with a run_time in the steps after it.
  void SetClock(const ClockNote& clock);

  // Applies commands, then does what is due, then deals out tasks. `now.wall` is partition time; one behind that of
  // the step before is taken for that.
  CoreBatch Step(absl::Span<Command> commands, CoreNow now);

  // The oldest batch with a sequence that was not reported yet is in the store. In the order of the batches.
  void Committed();

  // When Step next has work without commands: partition and elapsed time, kNever for none. Both 0: at once.
  CoreNow next_deadline() const;

  // Hands out no more tasks, for a shutdown.
  void StopDispatch();
  // From the next step on, every poll of a durable handler is answered at once. StopDispatch includes this.
  void StopHolding();

  // Somebody who asked in an earlier step is answered in a later one.
  bool owes_answers() const;

  uint64_t epoch() const;
  // What the store does not show yet.
  const YoungKeys& young() const;
  ShelfCounts shelf_counts() const;
  // Everything that a recovery restores, as text: see RenderState.
  std::string DebugState() const;

 private:
  struct Parts;
  explicit BrokerCore(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_BROKER_CORE_H_
