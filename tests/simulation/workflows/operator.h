#ifndef PENSTOCK_TESTS_SIMULATION_WORKFLOWS_OPERATOR_H_
#define PENSTOCK_TESTS_SIMULATION_WORKFLOWS_OPERATOR_H_

#include <optional>
#include <string>
#include <vector>

#include "tests/simulation/workflows/oracle.h"

namespace penstock::broker::flowsim {

// Starts workflows and interferes with them. Each seed uses its own subset of the actions.
class FlowOperator {
 public:
  struct Options {
    bool limits = true;  // queue limits and throttles, which stay until the end
    bool deletes_queues = true;
  };
  FlowOperator(uint64_t seed, Options options, const Oracle& oracle, RunLog& log)
      : random_(seed), disabled_(random_.Bits()), options_(options), oracle_(oracle), log_(log) {}

  // Adds at most one action to the workers' commands.
  void Act(std::vector<Command>* commands);
  // Creates the queue unless it exists, and subscribes to it for the oracle.
  void Prepare(const std::string& queue, std::vector<Command>* commands);
  SignalCommand Signal(TaskId task, const std::string& name);

 private:
  // Whether the action is enabled, and happens now.
  bool Draws(int action, double percent) { return (disabled_ >> (2 * action) & 3) != 0 && random_.Percent(percent); }
  // Prefers a task with this status, and workflows to leaves.
  TaskId Pick(ModelTask::Status status, std::string_view verb);
  std::optional<Command> DrawRedrive();
  std::optional<Command> DrawTaskAction();
  std::optional<Command> DrawQueueAction();

  SimRandom random_;
  const uint64_t disabled_;
  const Options options_;
  const Oracle& oracle_;
  RunLog& log_;
  std::optional<SignalCommand> last_signal_;
  TaskId last_cancelled_;
};

}  // namespace penstock::broker::flowsim

#endif  // PENSTOCK_TESTS_SIMULATION_WORKFLOWS_OPERATOR_H_
