#include "broker/api/workflows/task_overview.h"

#include "broker/core/flows/position.h"
#include "common/status.h"
#include "google/protobuf/util/time_util.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::workflows {
namespace {

// Format 5 kept only the times of the steps.
absl::Status ShowFirstStepStart(const records::TaskRecord& record, v1::Task* out) {
  v1::GetWorkflowResponse summary;
  RETURN_IF_ERROR(ParseRecord(record.workflow_summary(), &summary));
  for (const v1::Step& step : summary.steps()) {
    if (step.has_start_time() && (!out->has_workflow_start_time() || step.start_time() < out->workflow_start_time())) {
      *out->mutable_workflow_start_time() = step.start_time();
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ShowOverview(const TaskReader& reader, TaskId task, const records::TaskRecord& record, v1::Task* out) {
  if (record.workflow_start_time() != 0) {
    SetTimestamp(reader.ToWall(record.workflow_start_time()), out->mutable_workflow_start_time());
    return absl::OkStatus();
  }
  if (!record.has_journal()) return ShowFirstStepStart(record, out);
  const auto journal = GetRecord<records::JournalRecord>(reader.store(), Family::kTasks, reader.keys().Journal(task));
  // The journal may be newer than the request. If it is corrupt, GetWorkflow says so, and the task must stay listed.
  if (absl::IsNotFound(journal.status()) || absl::IsDataLoss(journal.status())) return absl::OkStatus();
  RETURN_IF_ERROR(journal.status());
  if (journal->start_time() != 0)
    SetTimestamp(reader.ToWall(journal->start_time()), out->mutable_workflow_start_time());
  const flows::StepPosition position = flows::PositionOf(*journal);
  out->set_current_step(position.current);
  out->set_previous_step(position.previous);
  if (journal->has_progress() && !IsFinal(static_cast<State>(record.state()))) {
    v1::Progress* progress = out->mutable_progress();
    progress->set_percent(journal->progress().percent());
    progress->set_text(journal->progress().text());
    SetTimestamp(reader.ToWall(journal->progress().time()), progress->mutable_update_time());
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::workflows
