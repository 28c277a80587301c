#ifndef PENSTOCK_BROKER_CORE_TASKS_MOMENTS_H_
#define PENSTOCK_BROKER_CORE_TASKS_MOMENTS_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "broker/core/state/core_context.h"
#include "broker/core/state/lane.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"

namespace penstock::broker {

// Keeps how the clocks stand, and tasks with a run_time at that moment on the wall. Every task waits for a partition
// time; when the wall clock was set, that of a run_time is another one. So tasks that wait are looked through, the
// soonest lanes first, in bounded steps; their TaskSpecs say which of them name a moment. A restart in between begins
// again.
class Moments {
 public:
  Moments(CoreContext& context, Timers& timers, Lifecycle& lifecycle)
      : context_(context), timers_(timers), lifecycle_(lifecycle) {}

  // Reads how the clocks stood.
  absl::Status Restore(const StoreReader& store);
  // Stores how they stand.
  void Store();
  // False: there is more to do at this moment.
  bool Tick() { return reckoned_by_ == context_.clock.offset || Look(); }

  std::string DebugState() const;

 private:
  bool Look();
  // Looks at a lane's timers from `from_` on; false: there are more.
  bool LookAtLane(Lane* lane, int* budget);
  void LookAt(TaskId task);

  CoreContext& context_;
  Timers& timers_;
  Lifecycle& lifecycle_;

  Span reckoned_by_ = 0;            // the offset by which every run_time that waits was reckoned; stored
  std::optional<Span> looking_by_;  // the offset by which they are being reckoned
  std::vector<LaneId> lanes_;       // still to be looked through, the soonest last
  TimerPosition from_;              // of the last of them
  size_t bytes_limit_ = 0;          // of this tick
  uint64_t reads_limit_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_MOMENTS_H_
