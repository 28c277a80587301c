#ifndef PENSTOCK_BROKER_API_WORKFLOWS_SPECS_H_
#define PENSTOCK_BROKER_API_WORKFLOWS_SPECS_H_

// Converts between the stored spec of a graph and the form that reads return. Other specs are left unchanged.

#include <string>

#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::workflows {

// A stored graph has no type, so that older brokers reject it.
inline void ShowType(v1::TaskSpec* spec) {
  if (spec->has_workflow()) spec->set_type(spec->workflow().name());
}

inline void ClearShownType(v1::TaskSpec* spec) {
  if (spec->has_workflow() && spec->type() == spec->workflow().name()) spec->clear_type();
}

inline void ClearStepPayloads(v1::TaskSpec* spec) {
  if (!spec->has_workflow()) return;
  for (v1::WorkflowStep& step : *spec->mutable_workflow()->mutable_steps()) {
    if (!step.has_task()) continue;
    step.mutable_task()->clear_payload();
    ClearStepPayloads(step.mutable_task());
  }
}

// Sorts map entries, so that equal graphs have equal bytes.
inline std::string CanonicalBytes(const v1::Workflow& workflow) {
  std::string bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream coded(&stream);
    coded.SetSerializationDeterministic(true);
    workflow.SerializeToCodedStream(&coded);
  }
  return bytes;
}

// For lists. Unlike clear_steps, this frees the memory.
inline void DropSteps(v1::TaskSpec* spec) {
  if (spec->has_workflow()) spec->mutable_workflow()->mutable_steps()->DeleteSubrange(0, spec->workflow().steps_size());
}

}  // namespace penstock::broker::workflows

#endif  // PENSTOCK_BROKER_API_WORKFLOWS_SPECS_H_
