#include "broker/core/files/attachments.h"

#include <set>

#include "broker/core/files/specs.h"
#include "fmt/format.h"

namespace penstock::broker::files {
namespace {

uint32_t CountNames(const std::vector<StoredReference>& files) {
  std::set<std::string> names;
  for (const StoredReference& file : files) names.insert(file.record.name());
  return static_cast<uint32_t>(names.size());
}

}  // namespace

absl::Status Attachments::Attach(Lease* lease, const v1::TaskFile& file, const std::string& step) {
  constexpr auto kMaxNames = static_cast<uint32_t>(kMaxFiles);
  const TaskId task = lease->task;
  records::TaskRecord::Files state = lifecycle_.FilesOf(*lease);
  std::string suffix = file.name() + '\0';
  const std::vector<StoredReference> versions = references_.List(task, kPendingKind, suffix);
  if (versions.empty()) {
    if (state.names() >= kMaxNames) state.set_names(CountNames(List(task)));
    if (state.names() >= kMaxNames) {
      return absl::InvalidArgumentError(
          fmt::format("a task can have at most {} output files; put them into an archive", kMaxFiles));
    }
    state.set_names(state.names() + 1);
  }
  Reference reference = ToReference(file);
  state.set_last_number(state.last_number() + 1);
  reference.set_number(state.last_number());
  reference.set_token(lease->token.value());
  reference.set_step(step);
  PutBig32(&suffix, reference.number());
  references_.Put(task, kPendingKind, suffix, reference);
  lifecycle_.NoteFiles(lease, state);

  // The versions of other and completed steps stay, because results may name them. So does the one that the checkpoint
  // relies on.
  bool kept_for_checkpoint = false;
  for (auto version = versions.rbegin(); version != versions.rend(); ++version) {
    if (version->record.step() != step || version->record.step_id() != 0) continue;
    if (!kept_for_checkpoint && version->record.number() <= state.checkpoint_number()) {
      kept_for_checkpoint = true;
    } else {
      references_.Drop(*version);
    }
  }
  return absl::OkStatus();
}

void Attachments::StepEnded(TaskId task, const std::string& name, bool failed) {
  std::vector<StoredReference> files = List(task);
  std::erase_if(files,
                [&](const StoredReference& file) { return file.record.step() != name || file.record.step_id() != 0; });
  if (files.empty()) return;
  const absl::StatusOr<flows::Flow*> flow = journals_.Load(task);
  if (!flow.ok()) return context_.Unreadable(flow.status(), "the journal of task " + task.ToString());
  const records::StepRecord* step = (*flow)->FindStep(name);
  for (StoredReference& file : files) {
    if (step != nullptr && step->state() == v1::STEP_STATE_COMPLETED) {
      file.record.set_step_id(step->id());
      context_.Put(Family::kIndex, file.key, file.record);
    } else if (failed) {
      references_.Drop(file);
    }
  }
}

bool Attachments::IsStepCompleted(TaskId task, uint32_t step_id) {
  const absl::StatusOr<flows::Flow*> flow = journals_.Load(task);
  if (!flow.ok()) {
    context_.Unreadable(flow.status(), "the journal of task " + task.ToString());
    return true;
  }
  const records::StepRecord* step = (*flow)->FindStep(step_id);
  return step != nullptr && step->state() == v1::STEP_STATE_COMPLETED;
}

void Attachments::AttemptEnded(const Lease& lease, bool completed, const records::TaskRecord::Files& state) {
  for (const StoredReference& file : List(lease.task)) {
    const Reference& pending = file.record;
    // A repair requeues a task without ending its attempt, so the token must be checked.
    const bool stays = pending.step_id() != 0 ? IsStepCompleted(lease.task, pending.step_id())
                                              : pending.number() <= state.checkpoint_number() ||
                                                    (completed && pending.token() == lease.token.value());
    if (!stays) references_.Drop(file);
  }
}

bool Attachments::Publish(TaskId task) {
  for (const StoredReference& file : List(task)) {
    // The versions of a name are in order, so the latest replaces the others.
    references_.Put(task, kOutputKind, file.record.name(), ToReference(ToTaskFile(file.record)));
    references_.Drop(file);
  }
  return !references_.List(task, kOutputKind, "", /*limit=*/1).empty();
}

void Attachments::Inherit(TaskId task, const std::vector<StoredReference>& files) {
  for (const StoredReference& file : files) {
    references_.Put(task, kPendingKind, ParseReferenceKey(file.key).suffix, file.record);
  }
}

}  // namespace penstock::broker::files
