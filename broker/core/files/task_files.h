#ifndef PENSTOCK_BROKER_CORE_FILES_TASK_FILES_H_
#define PENSTOCK_BROKER_CORE_FILES_TASK_FILES_H_

#include <cstdint>
#include <set>
#include <string_view>
#include <vector>

#include "broker/core/files/attachments.h"
#include "broker/core/files/catalog.h"
#include "broker/core/files/references.h"
#include "broker/core/flows/env.h"

namespace penstock::broker::files {

// The words of a result that have the form of a file ID.
std::set<std::string_view> FindFileIds(std::string_view result);

// The entry point of task files; README.md describes the design. Specs are serialized TaskSpecs.
class TaskFiles {
 public:
  explicit TaskFiles(flows::Env& env) : env_(env), context_(env.context) {}

  absl::Status Restore();
  Attachments& attachments() { return attachments_; }

  absl::Status Upload(const UploadCommand& command);
  absl::Status Abort(const AbortCommand& command) { return catalog_.Abort(command); }
  absl::Status Attach(const AttachCommand& command);

  // InvalidArgument unless all files of the spec exist. They then do so until the next Tick.
  absl::Status CheckInputs(std::string_view spec) const;
  absl::Status CheckInputs(const v1::TaskSpec& spec) const;
  // Gives a new task the files of its spec.
  void AddInputs(TaskId task, std::string_view spec);
  // The same for a task that may have had others.
  void ReplaceInputs(TaskId task, std::string_view spec);
  // The spec does not become a task. Its uploads are deleted, unless another task gets them in this batch.
  void DiscardUploads(std::string_view spec);

  // Follows every ApplyStepCommand.
  void StepApplied(const ApplyStepCommand& command) {
    if (in_use_) NoteStep(command);
  }
  // Lets a workflow keep the outputs of a completed child.
  void AdoptOutputs(TaskId child, const flows::ParentLink& parent);
  // The outputs of a graph's step, by child and name. Returns at most one more than a task can have.
  std::vector<v1::TaskFile> OutputsOfStep(TaskId graph, uint32_t step_id);
  // For a graph that is about to complete.
  void SetOutputs(TaskId graph, const std::vector<v1::TaskFile>& outputs);

  // Follows Attachments::Publish. Adds the inputs and the children's outputs whose handles the result has, so that it
  // never names a file that the completion deletes. Returns whether it has added any.
  bool PublishReturned(TaskId task, std::string_view result);

  // The task is completed or cancelled.
  void Ended(TaskId task, bool keeps_inputs) {
    if (in_use_) references_.DropAll(task, keeps_inputs ? "BPS" : "BIPS");
  }
  void Deleted(TaskId task) {
    if (in_use_) references_.DropAll(task, "BIOPS");
  }
  void QueueDeleted() {
    if (in_use_) catalog_.Restart();
  }

  void Tick();
  Time next_due() const { return !in_use_ ? kNever : references_.idle() ? catalog_.next_due() : 0; }

 private:
  void NoteStep(const ApplyStepCommand& command);
  // Keeps the files of a task that the handler has stored for later.
  void Borrow(TaskId task, const v1::TaskSpec& spec);
  v1::TaskSpec Parse(std::string_view spec);

  flows::Env& env_;
  CoreContext& context_;
  Catalog catalog_{context_};
  References references_{context_, catalog_};
  Attachments attachments_{references_, env_.lifecycle, env_.journals, context_};
  bool in_use_ = false;  // the store has or has had a file, so that tasks with a record must be checked for references
};

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_CORE_FILES_TASK_FILES_H_
