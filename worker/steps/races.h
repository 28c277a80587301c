#ifndef PENSTOCK_WORKER_STEPS_RACES_H_
#define PENSTOCK_WORKER_STEPS_RACES_H_

#include <map>
#include <set>

#include "worker/steps/participant.h"

namespace penstock::steps {

// Whether a native timeout has expired since a thread last entered or left the library. See "Native timers" in
// docs/reference/step-protocol.md. Not thread-safe.
class Race {
 public:
  // Returns false, without any effect, if a thread is running.
  bool Observe(const std::map<pid_t, Participant>& threads);

  bool has_waiters() const { return !waiters_.empty(); }
  bool lost() const { return lost_; }

 private:
  std::set<pid_t> waiters_;  // in a timed wait
  bool lost_ = false;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_RACES_H_
