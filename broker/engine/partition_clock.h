#ifndef PENSTOCK_BROKER_ENGINE_PARTITION_CLOCK_H_
#define PENSTOCK_BROKER_ENGINE_PARTITION_CLOCK_H_

#include <atomic>
#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/core/state/clock_note.h"
#include "broker/storage/store.h"
#include "common/clock.h"
#include "common/mutex.h"

namespace penstock::broker {

// What was done to the machine's clock, for operators.
struct ClockFigures {
  absl::Duration ahead;      // how far the machine's clock is from what the broker goes by; zero: it agrees
  absl::Duration set_by;     // the last time that the broker followed it
  absl::Duration since_set;  // how long ago that was
  uint64_t times_set = 0;    // since the broker's start
};

// The clock that a broker goes by. Its wall time is what the machine's clock said when that last held for a while, and
// elapsed time since: a machine's clock that leaps and is put right at once moves nothing. Partition time is wall time
// without all that the clock was ever set by (core/state/clock_note.h).
//
// Owned by the server, and outlives its engines. Start and Look: one thread at a time, the engine's; the rest: any.
class PartitionClock : public Clock {
 public:
  // What the machine's clock says counts after so long.
  static constexpr Span kHold = 5 * kSecond;

  // `boot` tells one start of the machine's elapsed time from another; 0: unknown.
  PartitionClock(const Clock& machine, uint64_t boot);

  // Goes on where the partition stopped, unless it does already. Since then as much time has passed as the machine's
  // elapsed time says, or after a start of the machine the wall's.
  absl::Status Start(const StoreReader& store, uint8_t partition);
  void Start(Time stored, const ClockNote& note);
  // The next Start reads the store again.
  void Stop() { started_ = false; }

  // Compares the machine's clock with this one. True: wall time is another one now; see note().
  bool Look();
  ClockNote note() const { return {boot_, base_, offset_}; }

  Now Read() const override;
  // Partition time in place of wall time.
  Now ReadPartition() const;
  Span offset() const { return offset_; }
  ClockFigures figures() const;

 private:
  // A difference up to this is how the two clocks were read one after the other.
  static constexpr Span kSame = 100 * kMilli;

  const Clock& machine_;
  const uint64_t boot_;
  bool started_ = false;
  std::atomic<Span> base_ = 0;
  std::atomic<Span> offset_ = 0;

  mutable Mutex mu_;
  std::optional<Span> leapt_at_ ABSL_GUARDED_BY(mu_);  // elapsed time since when the machine's clock says otherwise
  Span ahead_ ABSL_GUARDED_BY(mu_) = 0;
  Span set_by_ ABSL_GUARDED_BY(mu_) = 0;
  Span set_at_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t times_set_ ABSL_GUARDED_BY(mu_) = 0;
};

// Of this machine; 0: it does not say.
uint64_t ReadBoot();

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ENGINE_PARTITION_CLOCK_H_
