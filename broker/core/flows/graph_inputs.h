#ifndef PENSTOCK_BROKER_CORE_FLOWS_GRAPH_INPUTS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_GRAPH_INPUTS_H_

// Passing results between the steps of a graph. Errors are messages for the step that needs the input.

#include <string>
#include <string_view>
#include <vector>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// The step whose failure came first and is not tolerated, or null.
const StepRecord* FirstFailure(const Flow& flow);
// Joins the results of a large fan-out ahead of ReadSource. False: the workflow continues with that in a later batch.
bool PrepareSource(Env& env, Flow* flow, const std::string& source);
// Reads a step's result, $input, a field of $input, or $error.
absl::StatusOr<v1::StepValue> ReadSource(Env& env, const Flow& flow, const std::string& source, size_t max_bytes);
// The result of the graph. If it needs an unavailable result, it is unavailable too.
absl::StatusOr<v1::StepValue> ReadOutput(Env& env, const Flow& flow, const std::string& step);

// A step's task with its inputs in the payload.
class StepInput {
 public:
  StepInput(const v1::WorkflowStep& node, size_t max_bytes) : node_(node), max_bytes_(max_bytes) {}

  absl::Status Read(Env& env, const Flow& flow);
  // `item` is the element of a fan-out. The result is valid until the next call.
  absl::StatusOr<const v1::TaskSpec*> Task(std::string_view item = "");

 private:
  const v1::WorkflowStep& node_;
  const size_t max_bytes_;
  v1::TaskSpec spec_;
  std::vector<std::string> pieces_;  // of the payload, with the item between each two; none: the step has no inputs
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_GRAPH_INPUTS_H_
