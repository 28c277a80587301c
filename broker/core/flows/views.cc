#include "broker/core/flows/views.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "broker/core/flows/position.h"
#include "broker/core/flows/run_steps.h"
#include "broker/core/flows/select.h"
#include "broker/core/flows/values.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

using ChildResult = records::ResultChunkRecord::Result;

void ShowTime(const Env& env, Time time, google::protobuf::Timestamp* out) {
  const Time wall = time + env.context.clock.offset;
  out->set_seconds(wall / kSecond);
  out->set_nanos(static_cast<int32_t>(wall % kSecond * 1'000));
}

// The latest result or error of each child of a page, by slot.
absl::StatusOr<std::vector<std::optional<ChildResult>>> ReadChunks(Env& env, const Flow& flow, const StepRecord& map,
                                                                   uint32_t number, ChildPage* page) {
  std::vector<std::optional<ChildResult>> results(kPageChildren);
  const auto take = [&](records::ResultChunkRecord* chunk) {
    for (ChildResult& result : *chunk->mutable_results()) {
      const uint32_t slot = result.index() % kPageChildren;
      results[slot] = std::move(result);
    }
  };
  for (uint32_t i = 0; i < page->chunks; ++i) {
    auto chunk = GetRecord<records::ResultChunkRecord>(
        env.context.commit, Family::kTasks,
        env.context.keys.JournalPart(flow.id, map.id(), kChunkPart, ChunkNumber(number, i)));
    if (absl::IsNotFound(chunk.status())) return absl::DataLossError("stored results are missing");
    RETURN_IF_ERROR(chunk.status());
    take(&*chunk);
  }
  take(&page->ended);
  return results;
}

absl::StatusOr<v1::ReadStepResultsResponse> ReadOnlyChild(Env& env, const Flow& flow, const StepRecord& step,
                                                          const ListChildrenCommand& command) {
  v1::ReadStepResultsResponse response;
  v1::Step shown;
  ShowStep(env, flow, step, &shown);
  const bool failed = !IsRunning(step) && step.state() != v1::STEP_STATE_COMPLETED;
  const v1::StepState state = failed ? v1::STEP_STATE_FAILED : shown.state();
  if (command.offset > 0 || (command.state != 0 && command.state != state) || (!command.token && step.task_id() == 0))
    return response;
  v1::StepChild* child = response.add_children();
  child->set_task_id(shown.task_id());
  child->set_state(state);
  if (shown.has_error()) *child->mutable_error() = shown.error();
  if (command.include_values && state == v1::STEP_STATE_COMPLETED) {
    RETURN_IF_ERROR(ValueViewer(env, /*whole=*/false).ShowResult(flow, step, child->mutable_value()));
  }
  if (command.token && state == v1::STEP_STATE_COMPLETED) {
    ASSIGN_OR_RETURN(*child->mutable_result()->mutable_data(), env.journals.ReadValue(flow, step.value()));
    child->mutable_result()->set_content_type(step.value().content_type());
  }
  return response;
}

absl::Status TakeOutcome(Env& env, const Flow& flow, const StepRecord& map, ChildResult* result, v1::StepChild* child) {
  if (result->large()) {
    ASSIGN_OR_RETURN(*result->mutable_data(), env.journals.ReadLargeValue(flow, map.id(), child->index()));
  }
  if (child->state() == v1::STEP_STATE_COMPLETED) {
    child->mutable_result()->set_data(std::move(*result->mutable_data()));
    child->mutable_result()->set_content_type(result->type());
  } else {
    child->mutable_error()->set_message(result->data());
    child->mutable_error()->set_type(result->type());
  }
  return absl::OkStatus();
}

bool KeepsJournal(const StoredTask& task) {
  return !task.record || IsDead(task) || !IsFinal(static_cast<State>(task.record->state()));
}

// Removes the steps and signals that were not requested.
absl::Status KeepRequested(const GetStepsCommand& command, v1::GetWorkflowResponse* workflow) {
  if (command.step.empty()) return absl::OkStatus();
  const auto keep = [&](auto* entries) {
    const auto differs = [&](const auto& entry) { return entry.name() != command.step; };
    entries->erase(std::remove_if(entries->begin(), entries->end(), differs), entries->end());
  };
  keep(workflow->mutable_steps());
  keep(workflow->mutable_unread_signals());
  if (!workflow->steps().empty() || !workflow->unread_signals().empty()) return absl::OkStatus();
  return absl::NotFoundError(fmt::format("task {} has no step {}", command.task.ToString(), command.step));
}

absl::StatusOr<v1::GetWorkflowResponse> ShowUnfinished(Env& env, const Flow& flow, const GetStepsCommand& command) {
  v1::GetWorkflowResponse workflow = ShowWorkflow(env, flow, /*finished=*/false);
  RETURN_IF_ERROR(KeepRequested(command, &workflow));
  if (command.include_values) RETURN_IF_ERROR(ValueViewer(env, !command.step.empty()).ShowJournal(flow, &workflow));
  return workflow;
}

absl::StatusOr<v1::GetWorkflowResponse> ShowFinished(Env& env, const records::TaskRecord& record,
                                                     const GetStepsCommand& command) {
  v1::GetWorkflowResponse workflow;
  RETURN_IF_ERROR(ParseRecord(record.workflow_summary(), &workflow));
  RETURN_IF_ERROR(KeepRequested(command, &workflow));
  if (command.include_values) RETURN_IF_ERROR(ValueViewer(env, !command.step.empty()).ShowRetained(record, &workflow));
  return workflow;
}

// The journal has reset the step, so that the next attempt runs it again. Operators see it as it ended.
void ShowFailedPlaceholder(const Env& env, const StepRecord& step, v1::Step* out) {
  const records::StepFailureRecord& failure = step.last_failure();
  out->set_state(IsPending(step) ? v1::STEP_STATE_RUNNING : v1::STEP_STATE_FAILED);
  ShowTime(env, failure.start_time(), out->mutable_start_time());
  if (IsPending(step)) return;
  ShowTime(env, failure.end_time(), out->mutable_end_time());
  *out->mutable_error() = out->last_failure().error();
  out->clear_last_failure();
}

}  // namespace

void AddGraphSteps(const v1::Workflow& workflow, records::JournalRecord* journal) {
  for (const v1::WorkflowStep& node : workflow.steps()) {
    StepRecord* step = journal->add_steps();
    journal->set_last_id(journal->last_id() + 1);
    step->set_id(journal->last_id());
    step->set_name(node.name());
    step->set_always(node.when() == v1::WorkflowStep::WHEN_ALWAYS);
    step->set_allow_failure(node.allow_failure());
    step->set_state(v1::STEP_STATE_PENDING);
    step->set_type(node.has_task() ? TypeOf(node.task()) : node.signal());
    if (node.has_task()) {
      step->set_kind(node.for_each().empty() ? v1::STEP_KIND_CALL : v1::STEP_KIND_MAP);
    } else {
      step->set_kind(node.has_sleep() ? v1::STEP_KIND_SLEEP : v1::STEP_KIND_SIGNAL);
    }
  }
}

void ShowStep(const Env& env, const Flow& flow, const StepRecord& step, v1::Step* out) {
  const StepRecord& outcome = OutcomeOf(flow, step);
  if (&outcome != &step) out->set_winner(outcome.name().substr(step.name().size() + 1));
  out->set_name(step.name());
  out->set_kind(static_cast<v1::StepKind>(step.kind()));
  out->set_state(static_cast<v1::StepState>(outcome.state()));
  if (step.start_time() != 0) ShowTime(env, step.start_time(), out->mutable_start_time());
  if (step.end_time() != 0) ShowTime(env, step.end_time(), out->mutable_end_time());
  if (step.wake_time() != 0) ShowTime(env, step.wake_time(), out->mutable_wake_time());
  if (outcome.task_id() != 0) out->set_task_id(TaskId(outcome.task_id()).ToString());
  out->set_type(step.type());
  if (!outcome.error_type().empty()) out->mutable_error()->set_type(outcome.error_type());
  if (!outcome.error_message().empty()) out->mutable_error()->set_message(outcome.error_message());
  if (!outcome.sender().empty()) out->set_sender(outcome.sender());
  out->set_timed_out(step.timed_out());
  out->set_children(step.children());
  out->set_completed(step.completed());
  out->set_failed(step.failed());
  out->set_sealed(step.sealed());
  out->set_attempts(step.attempts());
  out->set_handled(!IsCase(step) && WasHandled(flow, step));
}

v1::GetWorkflowResponse ShowWorkflow(const Env& env, const Flow& flow, bool finished) {
  const std::optional<Graph>& graph = flow.definition->graph;
  const v1::Workflow& workflow = flow.definition->spec.workflow();
  records::JournalRecord unstarted;
  if (graph && flow.journal.steps().empty()) AddGraphSteps(workflow, &unstarted);
  const records::JournalRecord& journal = flow.journal.steps().empty() ? unstarted : flow.journal;
  v1::GetWorkflowResponse response;
  response.set_graph(graph.has_value());
  response.set_ending(static_cast<v1::TaskState>(flow.journal.ending().state()));
  for (int i = 0; i < journal.steps_size(); ++i) {
    const StepRecord& record = journal.steps(i);
    if (IsPlaceholder(record) && (finished || !record.has_last_failure())) continue;
    v1::Step* step = response.add_steps();
    ShowStep(env, flow, record, step);
    step->set_retrying(RetryingCount(record));
    if (const auto failure = LastFailureOf(record)) ShowFailure(*failure, step->mutable_last_failure());
    if (IsPlaceholder(record)) ShowFailedPlaceholder(env, record, step);
    if (IsRegistered(record) && !finished) {
      step->set_state(v1::STEP_STATE_PENDING);
      step->clear_end_time();
    }
    if (!graph) continue;
    step->set_when(workflow.steps(i).when());
    step->set_allow_failure(workflow.steps(i).allow_failure());
    for (const int dependency : graph->dependencies[i]) step->add_depends_on(workflow.steps(dependency).name());
  }
  for (const auto& signal : flow.journal.signals()) {
    v1::GetWorkflowResponse::UnreadSignal* unread = response.add_unread_signals();
    unread->set_name(signal.name());
    unread->set_sender(signal.sender());
    ShowTime(env, signal.send_time(), unread->mutable_send_time());
  }
  return response;
}

absl::StatusOr<v1::GetWorkflowResponse> FindWorkflow(Env& env, const GetStepsCommand& command) {
  const TaskId id = command.task;
  const auto task = env.lifecycle.Load(id);
  if (task.ok() && !KeepsJournal(*task)) return ShowFinished(env, *task->record, command);
  if (task.ok() && !env.lifecycle.WasPurged(id)) {
    ASSIGN_OR_RETURN(const Flow* flow, env.Define(*task));
    return ShowUnfinished(env, *flow, command);
  }
  if (!absl::IsNotFound(task.status())) RETURN_IF_ERROR(task.status());
  std::string past;
  // A task of a deleted queue has a record until the janitor reaches it.
  const bool deleted = task.ok() || env.context.commit.Get(Family::kTasks, env.context.keys.TaskRecord(id)).ok();
  const auto keep_record = [&past](const FinishedTask& finished, uint32_t) { past = finished.record; };
  if (deleted || !env.lifecycle.FinishedUnder(id, keep_record))
    return absl::NotFoundError(fmt::format("task {} not found", id.ToString()));
  records::TaskRecord record;
  RETURN_IF_ERROR(ParseRecord(past, &record));
  if (past.empty()) {
    ASSIGN_OR_RETURN(const Flow* flow, env.journals.Load(id));
    record.set_queue_id(flow->journal.queue_id());
    record.set_workflow_summary(flow->summary);
    record.set_workflow_values(flow->retained_values);
  }
  return ShowFinished(env, record, command);
}

absl::StatusOr<v1::ReadStepResultsResponse> ReadChildren(Env& env, const Flow& flow, const StepRecord& step,
                                                         const ListChildrenCommand& command) {
  if (!IsMap(step)) return ReadOnlyChild(env, flow, OutcomeOf(flow, step), command);
  // A search for a state passes over this many pages without a match.
  constexpr int kPagesPerCall = 100;
  v1::ReadStepResultsResponse response;
  uint32_t index = command.offset;
  size_t bytes = 0;
  ValueViewer viewer(env, /*whole=*/false);
  const bool with_results = command.token || command.include_values;
  for (int pages = 0; pages < kPagesPerCall && index < step.children() && response.children().empty(); ++pages) {
    ASSIGN_OR_RETURN(ChildPage page, env.journals.ReadPage(flow, step, index));
    std::vector<std::optional<ChildResult>> results;
    for (size_t slot = index % kPageChildren; slot < page.ids.size(); ++slot, ++index) {
      if (std::cmp_equal(response.children_size(), command.limit) || bytes >= kPageBytes) break;
      const auto state = static_cast<v1::StepState>(page.states[slot]);
      if (command.state != 0 && command.state != state) continue;
      v1::StepChild* child = response.add_children();
      child->set_index(index);
      child->set_task_id(page.ids[slot].ToString());
      child->set_state(state);
      if (state == v1::STEP_STATE_RUNNING || (state == v1::STEP_STATE_COMPLETED && !with_results)) continue;
      if (results.empty()) {
        ASSIGN_OR_RETURN(results, ReadChunks(env, flow, step, index / kPageChildren, &page));
      }
      std::optional<ChildResult>& result = results[slot];
      if (!result) return absl::DataLossError("a stored result is missing");
      const bool as_value = command.include_values && state == v1::STEP_STATE_COMPLETED;
      RETURN_IF_ERROR(as_value ? viewer.ShowChild(flow, step, *result, child->mutable_value())
                               : TakeOutcome(env, flow, step, &*result, child));
      bytes += child->result().data().size() + child->error().message().size();
    }
  }
  if (index < step.children()) response.set_next_offset(index);
  return response;
}

absl::StatusOr<v1::ReadStepResultsResponse> ListChildren(Env& env, const ListChildrenCommand& command) {
  if (command.token) RETURN_IF_ERROR(env.CheckLease(command.task, *command.token).status());
  const absl::StatusOr<StoredTask> task = env.lifecycle.LoadUnfinished(command.task);
  if (task.ok() ? !KeepsJournal(*task) : absl::IsFailedPrecondition(task.status())) {
    return absl::FailedPreconditionError(
        "the task is finished, and keeps only the counts of its children; list the retained ones with penstock task "
        "list --parent " +
        command.task.ToString());
  }
  RETURN_IF_ERROR(task.status());
  ASSIGN_OR_RETURN(Flow * flow, env.Define(*task));
  if (const StepRecord* step = flow->FindStep(command.step)) return ReadChildren(env, *flow, *step, command);
  const std::optional<Graph>& graph = flow->definition->graph;
  if (graph && graph->numbers.contains(command.step)) return v1::ReadStepResultsResponse();
  return absl::NotFoundError(fmt::format("task {} has no step {}", command.task.ToString(), command.step));
}

}  // namespace penstock::broker::flows
