#ifndef PENSTOCK_TESTS_SIMULATION_SIM_WORKLOAD_H_
#define PENSTOCK_TESTS_SIMULATION_SIM_WORKLOAD_H_

namespace penstock::broker {

// Clients and workers that bring their own checks, which replace the history checker.
class SimWorkload {
 public:
  virtual ~SimWorkload() = default;
  virtual void Start() = 0;
  // Whether it will create no more work. Called only after the faults have ended.
  virtual bool idle() const = 0;
  // Called when all tasks have ended, or the time for that has run out.
  virtual void Finish() = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_SIMULATION_SIM_WORKLOAD_H_
