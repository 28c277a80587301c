#ifndef PENSTOCK_BROKER_CORE_FLOWS_VALUES_H_
#define PENSTOCK_BROKER_CORE_FLOWS_VALUES_H_

// The results of steps and the values of signals, as operators see them.

#include <cstddef>
#include <string>
#include <string_view>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Shows the values of one response, and bounds their size and the reads that they need.
class ValueViewer {
 public:
  // `whole`: the caller has asked for a single step.
  ValueViewer(Env& env, bool whole);

  // These add the values to the steps and signals that `workflow` lists. REQUIRES: the flow has its definition.
  absl::Status ShowJournal(const Flow& flow, v1::GetWorkflowResponse* workflow);
  absl::Status ShowRetained(const records::TaskRecord& record, v1::GetWorkflowResponse* workflow);

  absl::Status ShowResult(const Flow& flow, const StepRecord& step, v1::ValueView* out);
  absl::Status ShowChild(const Flow& flow, const StepRecord& map, const records::ResultChunkRecord::Result& result,
                         v1::ValueView* out);

  // Returns TaskRecord.workflow_values. It has no results of children, so that deleting a child erases its result.
  std::string Retain(const Flow& flow);

 private:
  bool Fits(size_t size) const { return size <= kPreviewBytes || (size <= value_bytes_ && size <= total_bytes_); }
  void Show(std::string_view data, std::string_view content_type, v1::ValueView* out);
  absl::Status ShowStored(const Flow& flow, const records::ValueRecord& value, uint32_t index, v1::ValueView* out);
  // These read the results from the children's own tasks. `queue` is that of the workflow.
  absl::Status ShowFinishedChild(const std::string& id, const std::string& queue, v1::ValueView* out);
  absl::Status ShowFirstChildren(const std::string& queue, v1::Step* map);
  // For a value of unknown size. False: this response has read enough of those.
  bool MayRead();

  Env& env_;
  size_t value_bytes_;
  size_t total_bytes_;
  int reads_ = 0;
  size_t bytes_read_ = 0;
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_VALUES_H_
