#ifndef PENSTOCK_BROKER_CORE_ANSWERS_ESTIMATOR_H_
#define PENSTOCK_BROKER_CORE_ANSWERS_ESTIMATOR_H_

#include <algorithm>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "broker/core/answers/backlog_rate.h"
#include "broker/core/answers/lane_position.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/state/core_context.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/timers.h"

namespace penstock::broker {

// What will come when, if workers and tasks stay as they are: guessed from the dispatcher's order, from what its
// workers have room for, and from how long tasks of each type ran lately. estimate_test.cc says how
// wrong it is. Decides nothing; bounded work.
class Estimator {
 public:
  Estimator(CoreContext& context, Timers& timers, Dispatcher& dispatcher)
      : context_(context), timers_(timers), dispatcher_(dispatcher) {}

  struct Place {
    CountEstimate in_lane;   // tasks of its lane before it
    CountEstimate overall;   // those of all queues that its workers serve
    SpanEstimate starts_in;  // unless a reason keeps it back that only a person ends
  };
  // REQUIRES: the task waits in `lane` since then, or is due then; Dispatcher::Prepare was called.
  Place PlaceOf(Lane* lane, const Lifecycle::StoredTask& task, Time since);

  // Looked at for a queue's drain; what is beyond counts as those.
  static constexpr size_t kLanesOfDrain = 256;
  // When all that waits in the queue and is due will have run.
  SpanEstimate DrainedIn(const QueueState& queue);
  // Updates the measured rate of a queue. Call it about once per second while the queue changes.
  void Observe(const QueueState& queue);
  // The queue was deleted.
  void Forget(QueueId queue) { rates_.erase(queue); }
  // The same of a FIFO key that a task holds.
  SpanEstimate DrainedIn(const Lane& lane);

 private:
  // Time that workers will need: its mean and its variance.
  struct Work {
    double mean = 0;
    double variance = 0;
    double square = 0;  // the sum of the squares of the tasks' run times
    double tasks = 0;
    void Add(const RunSketch& sketch, double count);
    // What is left on average of one that is met while it runs. REQUIRES: tasks > 0.
    double residual() const { return mean <= 0 ? 0 : square / mean / 2; }
    // The variance of one, whatever its type. REQUIRES: as above.
    double spread() const { return std::max(square / tasks - mean / tasks * (mean / tasks), 0.0); }
  };
  // When the last of `count` runs ends, of types as there are of each, from when the last of them begins; and the
  // variance of that. REQUIRES: there is experience with each.
  struct LastOnes {
    double ends = 0;
    double variance = 0;
  };
  LastOnes LastOf(const absl::btree_map<TypeId, double>& types, const Work& work, double count) const;
  // Tasks of a queue that end in a microsecond, found between two questions at which it had some waiting; 0: unknown.
  double RateOf(const QueueState& queue);
  const RunSketch* SketchOf(TypeId type) const {
    return context_.state.run_sketches().Find(context_.state.BaseType(type));
  }
  // It is known how long such a task runs, and this one does not run for much longer.
  bool IsUsual(const Lease& lease) const;
  // What runs of a queue is usual, as far as it is looked at.
  bool RunsAreUsual(const QueueState& queue) const;

  CoreContext& context_;
  Timers& timers_;
  Dispatcher& dispatcher_;
  absl::flat_hash_map<QueueId, BacklogRate> rates_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ANSWERS_ESTIMATOR_H_
