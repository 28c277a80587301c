#include "broker/core/files/task_files.h"

#include <algorithm>
#include <map>
#include <string>

#include "broker/core/files/specs.h"

namespace penstock::broker::files {

std::set<std::string_view> FindFileIds(std::string_view result) {
  const auto is_digit = [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); };
  std::set<std::string_view> ids;
  for (auto end = result.begin(); end != result.end();) {
    const auto begin = std::find_if(end, result.end(), is_digit);
    end = std::find_if_not(begin, result.end(), is_digit);
    if (const std::string_view word(begin, end); word.size() == kFileIdDigits) ids.insert(word);
  }
  return ids;
}

absl::Status TaskFiles::Restore() {
  const auto found = [this](std::string_view /*key*/, std::string_view /*value*/) {
    in_use_ = true;
    return false;
  };
  // The four kinds of keys are adjacent.
  RETURN_IF_ERROR(context_.commit.Scan(Family::kIndex, context_.keys.First('e'), context_.keys.Past('h'), found));
  if (!in_use_) return absl::OkStatus();
  catalog_.Restart();
  return references_.Restore();
}

absl::Status TaskFiles::Upload(const UploadCommand& command) {
  QueueState* queue = context_.state.FindQueue(command.queue);
  if (!command.task.empty()) {
    ASSIGN_OR_RETURN(const Lease* lease, env_.CheckLease(command.task, command.token));
    if (queue == nullptr || queue->id != lease->queue) {
      return absl::AbortedError("task " + command.task.ToString() + " is not running in queue " + command.queue);
    }
  } else if (command.is_first) {
    ASSIGN_OR_RETURN(queue, env_.enqueuer.QueueFor(command.queue));
  }
  in_use_ = true;
  return catalog_.Upload(command, queue);
}

absl::Status TaskFiles::Attach(const AttachCommand& command) {
  ASSIGN_OR_RETURN(Lease * lease, env_.CheckLease(command.task, command.token));
  RETURN_IF_ERROR(catalog_.Check(*command.file));
  context_.Promise(*context_.state.FindQueue(lease->queue));
  return attachments_.Attach(lease, *command.file, command.step);
}

absl::Status TaskFiles::CheckInputs(std::string_view spec) const {
  v1::TaskSpec parsed;
  RETURN_IF_ERROR(ParseRecord(spec, &parsed));
  return CheckInputs(parsed);
}

absl::Status TaskFiles::CheckInputs(const v1::TaskSpec& spec) const {
  for (const v1::TaskFile* file : AllFiles(spec)) RETURN_IF_ERROR(catalog_.Check(*file));
  return absl::OkStatus();
}

v1::TaskSpec TaskFiles::Parse(std::string_view spec) {
  v1::TaskSpec parsed;
  if (const absl::Status status = ParseRecord(spec, &parsed); !status.ok()) {
    context_.Unreadable(status, "the files of a task");
  }
  return parsed;
}

void TaskFiles::AddInputs(TaskId task, std::string_view spec) {
  for (const auto& [suffix, input] : InputsOf(Parse(spec))) references_.Put(task, kInputKind, suffix, input);
}

void TaskFiles::ReplaceInputs(TaskId task, std::string_view spec) {
  for (const StoredReference& earlier : references_.List(task, kInputKind)) references_.Drop(earlier);
  AddInputs(task, spec);
}

void TaskFiles::DiscardUploads(std::string_view spec) {
  const v1::TaskSpec parsed = Parse(spec);
  for (const v1::TaskFile* file : AllFiles(parsed)) catalog_.Discard(file->file_id());
}

void TaskFiles::Borrow(TaskId task, const v1::TaskSpec& spec) {
  for (const v1::TaskFile* file : AllFiles(spec)) {
    // The enqueue reports a missing file.
    if (catalog_.Check(*file).ok()) references_.Put(task, kBorrowedKind, file->file_id(), ToReference(*file));
  }
}

void TaskFiles::NoteStep(const ApplyStepCommand& command) {
  const v1::ApplyStepRequest& request = *command.request;
  const Lease* lease = context_.state.FindLease(command.task);
  if (lease == nullptr || lease->token != command.token || !lease->exceptional) return;
  if (request.has_deferred()) Borrow(command.task, request.deferred());
  if (!request.has_run()) return;
  for (const v1::TaskSpec& follow_up : request.run().follow_ups()) Borrow(command.task, follow_up);
  attachments_.StepEnded(command.task, request.name(), request.run().has_error());
}

void TaskFiles::AdoptOutputs(TaskId child, const flows::ParentLink& parent) {
  const TaskId task(parent.task);
  const absl::StatusOr<flows::Flow*> flow = env_.Define(task);
  if (absl::IsNotFound(flow.status())) return;  // its queue was deleted
  if (!flow.ok()) return context_.Unreadable(flow.status(), "the journal of task " + task.ToString());
  for (const StoredReference& output : references_.List(child, kOutputKind)) {
    if (!(*flow)->definition->graph) {
      references_.Put(task, kBorrowedKind, output.record.file_id(), output.record);
      continue;
    }
    std::string suffix;
    PutBig32(&suffix, parent.step);
    PutBig32(&suffix, parent.index);
    references_.Put(task, kStepKind, suffix + output.record.name(), output.record);
  }
}

std::vector<v1::TaskFile> TaskFiles::OutputsOfStep(TaskId graph, uint32_t step_id) {
  std::vector<v1::TaskFile> outputs;
  if (!in_use_) return outputs;
  std::string prefix;
  PutBig32(&prefix, step_id);
  for (const StoredReference& output : references_.List(graph, kStepKind, prefix, kMaxFiles + 1)) {
    outputs.push_back(ToTaskFile(output.record));
  }
  return outputs;
}

void TaskFiles::SetOutputs(TaskId graph, const std::vector<v1::TaskFile>& outputs) {
  for (const v1::TaskFile& output : outputs) references_.Put(graph, kOutputKind, output.name(), ToReference(output));
}

bool TaskFiles::PublishReturned(TaskId task, std::string_view result) {
  if (!in_use_) return false;
  std::set<std::string_view> ids = FindFileIds(result);
  if (ids.empty()) return false;
  const std::vector<StoredReference> outputs = references_.List(task, kOutputKind);
  std::map<std::string, std::vector<Reference>> by_name;
  for (const StoredReference& output : outputs) ids.erase(output.record.file_id());
  for (const StoredReference& input : references_.List(task, kInputKind)) {
    if (ids.erase(input.record.file_id()) != 0) by_name[input.record.name()].push_back(input.record);
  }
  if (outputs.size() + ids.size() + by_name.size() > kMaxFiles) return false;
  for (const std::string_view id : ids) {
    for (const StoredReference& borrowed : references_.List(task, kBorrowedKind, id)) {
      by_name[borrowed.record.name()].push_back(borrowed.record);
    }
  }
  // A download by name must not be ambiguous.
  for (const StoredReference& output : outputs) by_name.erase(output.record.name());
  std::erase_if(by_name, [](const auto& entry) { return entry.second.size() > 1; });
  for (const auto& [name, files] : by_name) references_.Put(task, kOutputKind, name, files.front());
  return !by_name.empty();
}

void TaskFiles::Tick() {
  references_.Tick();
  catalog_.Tick();
}

}  // namespace penstock::broker::files
