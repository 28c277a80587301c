#include "broker/core/flows/env.h"

#include <memory>
#include <utility>

#include "broker/core/flows/json_values.h"

namespace penstock::broker::flows {

absl::StatusOr<Flow*> Env::Define(const StoredTask& task) {
  if (task.block == nullptr) return absl::DataLossError("the task's block is missing");
  ASSIGN_OR_RETURN(Flow * flow, journals.Load(task.id));
  if (flow->definition != nullptr && !flow->journal.steps().empty()) return flow;
  auto definition = std::make_unique<Definition>();
  RETURN_IF_ERROR(ParseRecord(task.spec(), &definition->spec));
  if (context.state.IsGraph(task.type)) {
    ASSIGN_OR_RETURN(definition->graph, Graph::Compile(definition->spec.workflow(), "workflow"));
  } else {
    std::string().swap(*definition->spec.mutable_payload());
  }
  definition->depth = task.extras().depth;
  definition->precedence = PrecedenceBits(task.block->lane_of(task.id.slot()).type);
  definition->bytes = task.spec().size() + (1 + definition->spec.workflow().steps().size()) * 2 * sizeof(v1::TaskSpec);
  flow->definition = std::move(definition);
  flow->journal.set_queue_id(task.lane.queue.value());
  return flow;
}

absl::StatusOr<Flow*> Env::Define(TaskId id) {
  ASSIGN_OR_RETURN(Flow * flow, journals.Load(id));
  if (flow->definition != nullptr && !flow->journal.steps().empty()) return flow;
  ASSIGN_OR_RETURN(const StoredTask task, lifecycle.Load(id));
  return Define(task);
}

absl::StatusOr<Lease*> Env::CheckLease(TaskId task, FencingToken token) {
  Lease* lease = context.state.FindLease(task);
  if (lease != nullptr && lease->token == token) return lease;
  return absl::AbortedError("this worker no longer holds the lease of task " + task.ToString());
}

bool Env::PollStuckHandlers(const Flow& flow) {
  if (lifecycle.stuck_table().FindInWorkflow(flow.id) == nullptr) return false;
  work.AddAfter(kSecond, flow.id);
  return true;
}

void Env::StartStep(Flow* flow, StepRecord* step) {
  step->set_state(v1::STEP_STATE_RUNNING);
  if (step->start_time() == 0) step->set_start_time(now());
  step->clear_end_time();
  step->clear_sequence();
  step->clear_error_type();
  step->clear_error_message();
  step->clear_cancelling();
  step->clear_cancel_offset();
  if (step->retrying() == 0) step->clear_last_failure();
  journals.Changed(flow);
}

void Env::EndStep(Flow* flow, StepRecord* step, v1::StepState state) {
  step->set_state(state);
  step->set_end_time(now());
  step->clear_full_queue();
  journals.Changed(flow);
}

void Env::FailStep(Flow* flow, StepRecord* step, std::string_view type, std::string_view message) {
  step->set_error_type(Abbreviate(type));
  step->set_error_message(Abbreviate(message));
  if (!IsMap(*step)) return EndStep(flow, step, step->cancelling() ? v1::STEP_STATE_CANCELLED : v1::STEP_STATE_FAILED);
  step->clear_task_id();
  step->clear_full_queue();
  step->set_broken(true);
  journals.Changed(flow);
  SettleMap(flow, step);
}

void Env::SettleMap(Flow* flow, StepRecord* map) {
  if (!IsRunning(*map) || UnfinishedChildren(*map) > 0) return;
  if (map->cancelling() && !map->broken()) {
    EndStep(flow, map, map->sealed() && map->failed() == 0 ? v1::STEP_STATE_COMPLETED : v1::STEP_STATE_CANCELLED);
  } else if (map->broken() || (map->sealed() && map->failed() > map->max_failures())) {
    // The child that failed first may have been redriven.
    if (map->error_type().empty() && map->error_message().empty()) {
      map->set_error_type("child failed");
      map->set_error_message(fmt::format("{} of {} tasks failed", map->failed(), map->children()));
    }
    EndStep(flow, map, v1::STEP_STATE_FAILED);
  } else if (map->sealed()) {
    EndStep(flow, map, v1::STEP_STATE_COMPLETED);
  }
}

}  // namespace penstock::broker::flows
