#ifndef PENSTOCK_BROKER_CORE_FLOWS_CHILD_TASK_H_
#define PENSTOCK_BROKER_CORE_FLOWS_CHILD_TASK_H_

#include <map>
#include <string>

#include "broker/core/flows/journals.h"

namespace penstock::broker::flows {

// The counterpart of ConvertOptions in broker/api/tasks/convert.cc, which has validated the spec.
NewTask OptionsOf(const v1::TaskSpec& spec, Span clock_offset);
// REQUIRES: the API has validated the policy.
RetryPolicyChange RetryOf(const v1::RetryPolicy& policy);
// Serializes maps in a fixed order, because a replay of the same commands must write the same bytes.
void AppendInOrder(const google::protobuf::MessageLite& message, std::string* out);

// Builds the children of one step from validated specs.
class ChildBuilder {
 public:
  // REQUIRES: the flow has its definition.
  ChildBuilder(const Flow& flow, const StepRecord& step, Span clock_offset);

  // The result is valid until the next call, and while `spec` is unchanged.
  const NewTask& Build(const v1::TaskSpec& spec, uint32_t index);

 private:
  const Flow& flow_;
  const StepRecord& step_;
  const Span clock_offset_;
  // Serialized TaskSpecs with inherited headers. Concatenated messages are merged.
  std::string trace_headers_;
  std::string schedule_headers_;
  std::map<std::string, std::string> graph_headers_;  // by name
  v1::TaskSpec inherited_;
  std::string bytes_;
  std::string labels_;
  NewTask task_;
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_CHILD_TASK_H_
