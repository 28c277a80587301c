#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_OUTPUT_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_OUTPUT_H_

#include <functional>
#include <string>

#include "penstock/v1/workflow_service.pb.h"
#include "tests/simulation/mixed/census.h"
#include "tests/simulation/mixed/context.h"

namespace penstock::broker::mixed {

// The output of one run, written as a library would. A third of all tasks have output.
class RunOutput {
 public:
  RunOutput(Context& context, const Delivery& delivery);

  bool enabled() const { return enabled_; }
  void BeforeStep(size_t index);
  // `own_result` is the result that this run's bodies return.
  void AfterStep(const v1::ApplyStepResponse& response, const std::string& own_result);
  void Finish(const std::string& own_result, bool use_checkpoint);
  // `done` must keep this object alive.
  void Flush(const std::string& queue, const std::function<void()>& done);
  void Completed();

 private:
  void Emit(const std::string& value);

  Context& context_;
  const std::string checkpoint_;
  const bool enabled_;
  output::Batch batch_;
  output::Point point_;
  size_t next_step_ = 0;
  Ledger::Output expected_;
};

// The items that a reader is left with after applying the markers.
output::Entries ApplyMarkers(const output::Entries& entries);

void CheckOutput(Context& context, TaskId id, const CensusTask& task);

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_OUTPUT_H_
