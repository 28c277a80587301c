#ifndef PENSTOCK_WORKER_STEPS_OBSERVER_H_
#define PENSTOCK_WORKER_STEPS_OBSERVER_H_

#include "absl/time/time.h"
#include "worker/steps/journal.h"
#include "worker/steps/threads.h"

namespace penstock::steps {

// Finds out whether a handler has finished reacting to the latest outcome.
class HandlerObserver {
 public:
  // The highest activity of the handler's threads outside steps, and at least kWaiting. Releases the lock meanwhile,
  // and returns kRunning if the journal has changed.
  Activity Observe(Journal& journal) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu);
  // As of the last Observe that did not return kRunning.
  const NativeWaits& waits() const { return waits_; }

 private:
  NativeWaits waits_;
  // When the known threads were first seen blocked, at this version of the journal. Later threads are not theirs.
  absl::Duration blocked_at_;
  uint64_t blocked_version_ = 0;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_OBSERVER_H_
