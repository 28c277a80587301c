#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_WORKLOAD_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_WORKLOAD_H_

#include <cstdint>
#include <vector>

#include "tests/simulation/mixed/deployer.h"
#include "tests/simulation/mixed/operator.h"
#include "tests/simulation/mixed/producer.h"
#include "tests/simulation/mixed/pull_worker.h"
#include "tests/simulation/mixed/scheduler.h"
#include "tests/simulation/mixed/stream_worker.h"
#include "tests/simulation/sim_workload.h"

namespace penstock::broker::mixed {

// The faults and core options of a seed, without the main simulation's clients and workers.
SimConfig DrawWorld(uint64_t seed);

// Uses all features at once; see README.md. Construct it before the world runs.
class Workload final : public SimWorkload {
 public:
  explicit Workload(SimWorld& world);

  void Start() override { SetUp(0); }
  bool idle() const override { return producer_.finished() && scheduler_.finished(); }
  void Finish() override;

  const Counts& counts() const { return context_.counts; }

 private:
  void SetUp(size_t index);
  void Tick();
  void Check();

  Context context_;
  const std::vector<Command> setup_;
  Census census_;
  Producer producer_{context_};
  Scheduler scheduler_{context_};
  Deployer deployer_{context_, census_};
  Operator operator_{context_, census_, deployer_};
  StreamWorker workers_[2] = {{context_, "first"}, {context_, "second"}};
  StreamWorker retiring_worker_{context_, "third", /*retires=*/true};
  PullWorker pollers_[2] = {{context_, /*sqs=*/false}, {context_, /*sqs=*/true}};
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_WORKLOAD_H_
