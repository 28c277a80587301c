#ifndef PENSTOCK_BROKER_CORE_FILES_ATTACHMENTS_H_
#define PENSTOCK_BROKER_CORE_FILES_ATTACHMENTS_H_

#include <string>
#include <vector>

#include "broker/core/files/references.h"
#include "broker/core/flows/journals.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::files {

// The files that handlers attach, from then until they are published or dropped.
class Attachments {
 public:
  Attachments(References& references, Lifecycle& lifecycle, flows::Journals& journals, CoreContext& context)
      : context_(context), references_(references), lifecycle_(lifecycle), journals_(journals) {}

  // REQUIRES: the file exists.
  absl::Status Attach(Lease* lease, const v1::TaskFile& file, const std::string& step);
  // A worker has reported the result or the error of a step's body.
  void StepEnded(TaskId task, const std::string& name, bool failed);
  // Drops the files that neither this attempt publishes nor a later one can count on.
  void AttemptEnded(const Lease& lease, bool completed, const records::TaskRecord::Files& state);
  // Returns whether the task has outputs.
  bool Publish(TaskId task);

  // For a move, which gives a task a new ID.
  std::vector<StoredReference> List(TaskId task) { return references_.List(task, kPendingKind); }
  void Inherit(TaskId task, const std::vector<StoredReference>& files);

 private:
  // A step that a retry has reset has another ID.
  bool IsStepCompleted(TaskId task, uint32_t step_id);

  CoreContext& context_;
  References& references_;
  Lifecycle& lifecycle_;
  flows::Journals& journals_;
};

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_CORE_FILES_ATTACHMENTS_H_
