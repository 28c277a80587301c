#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_OPERATOR_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_OPERATOR_H_

#include <string>

#include "tests/simulation/mixed/census.h"
#include "tests/simulation/mixed/context.h"
#include "tests/simulation/mixed/deployer.h"

namespace penstock::broker::mixed {

// Sends random commands about the tasks of the latest census. After the faults, it removes only the obstacles that
// `explain` names, so a task that waits for anything else never ends.
class Operator {
 public:
  Operator(Context& context, const Census& census, Deployer& deployer)
      : context_(context), census_(census), deployer_(deployer), purges_(context.random.OneIn(3)) {}

  void Tick();

 private:
  void Act();
  TaskId PickTask();
  void ActOnTask(TaskId task);
  void ActOnQueue(const std::string& queue);
  void Update(TaskId task);
  void CheckConditions(const std::string& queue);
  void Erase();
  void Signal(TaskId task);
  void Explain(TaskId task);
  // Counts the command if it succeeds.
  void Send(const std::string& name, Command command);

  Context& context_;
  const Census& census_;
  Deployer& deployer_;
  const bool purges_;                                          // after a purge, a missing task proves nothing
  const bool erases_ = context_.world.config().seed % 2 == 0;  // events then no longer match the counters
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_OPERATOR_H_
