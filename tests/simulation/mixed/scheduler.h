#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_SCHEDULER_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_SCHEDULER_H_

#include "tests/simulation/mixed/census.h"
#include "tests/simulation/mixed/context.h"

namespace penstock::broker::mixed {

// Keeps one schedule of a random task, runs it by hand, and deletes it after the faults.
class Scheduler {
 public:
  explicit Scheduler(Context& context) : context_(context) {}

  void Tick();
  bool finished() const { return finished_; }

 private:
  Context& context_;
  bool finished_ = false;
};

// Each stored run has the outcome of its task.
void CheckScheduleRuns(Context& context, const Census& census, const StoreReader& store);

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_SCHEDULER_H_
