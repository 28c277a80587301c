#include "broker/api/workflows/task_overview.h"

#include "broker/core/flows/position.h"
#include "common/status.h"
#include "fmt/format.h"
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

// A handler's own percentage covers the whole workflow, so a fan-out only adds to its text.
void ShowMapProgress(const TaskReader& reader, const records::JournalRecord::MapProgress& map, v1::Task* out) {
  const bool reported = out->has_progress();
  v1::Progress* progress = out->mutable_progress();
  const std::string text = fmt::format("{}: {} of {}{} tasks", map.step().empty() ? "fan-outs" : map.step(),
                                       map.ended(), map.children(), map.growing() ? "+" : "");
  progress->set_text(progress->text().empty() ? text : fmt::format("{} ({})", progress->text(), text));
  // The total of a growing fan-out is unknown.
  if (!reported && !map.growing()) {
    progress->set_percent(100.0 * static_cast<double>(map.ended()) / static_cast<double>(map.children()));
  }
  SetTimestamp(reader.ToWall(map.time()), progress->mutable_update_time());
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
  const bool finished = IsFinal(static_cast<State>(record.state()));
  const bool timed_out = finished && record.dead_reason() == v1::DEAD_REASON_TIMED_OUT;
  if (const auto failing = flows::FailingStepOf(*journal, timed_out); failing && (!finished || timed_out)) {
    flows::ShowFailure(*failing, out->mutable_failing_step());
  }
  if (finished) return absl::OkStatus();
  if (journal->has_progress() && !out->has_progress()) {
    v1::Progress* progress = out->mutable_progress();
    progress->set_percent(journal->progress().percent());
    progress->set_text(journal->progress().text());
    SetTimestamp(reader.ToWall(journal->progress().time()), progress->mutable_update_time());
  }
  if (journal->has_map_progress()) ShowMapProgress(reader, journal->map_progress(), out);
  return absl::OkStatus();
}

}  // namespace penstock::broker::workflows
