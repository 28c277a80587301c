#ifndef PENSTOCK_BROKER_API_WORKFLOWS_SPECS_H_
#define PENSTOCK_BROKER_API_WORKFLOWS_SPECS_H_

// Converts between the stored spec of a graph and the form that reads return. Other specs are left unchanged.

#include <algorithm>
#include <optional>
#include <string>

#include "broker/core/files/specs.h"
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
    step.mutable_task()->clear_files();
    ClearStepPayloads(step.mutable_task());
  }
}

inline void ClearFileIds(v1::Workflow* workflow) {
  for (v1::WorkflowStep& step : *workflow->mutable_steps()) {
    if (!files::HasFiles(step.task())) continue;
    for (v1::TaskFile& file : *step.mutable_task()->mutable_files()) file.clear_file_id();
    if (step.task().has_workflow()) ClearFileIds(step.mutable_task()->mutable_workflow());
  }
}

// Sorts map entries and omits the IDs of files, so that equal graphs have equal bytes.
inline std::string CanonicalBytes(const v1::Workflow& workflow) {
  const auto has_files = [](const v1::WorkflowStep& step) { return files::HasFiles(step.task()); };
  std::optional<v1::Workflow> without_ids;
  if (std::any_of(workflow.steps().begin(), workflow.steps().end(), has_files)) {
    ClearFileIds(&without_ids.emplace(workflow));
  }
  std::string bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream coded(&stream);
    coded.SetSerializationDeterministic(true);
    (without_ids ? *without_ids : workflow).SerializeToCodedStream(&coded);
  }
  return bytes;
}

// For lists. Unlike clear_steps, this frees the memory.
inline void DropSteps(v1::TaskSpec* spec) {
  if (spec->has_workflow()) spec->mutable_workflow()->mutable_steps()->DeleteSubrange(0, spec->workflow().steps_size());
}

}  // namespace penstock::broker::workflows

#endif  // PENSTOCK_BROKER_API_WORKFLOWS_SPECS_H_
