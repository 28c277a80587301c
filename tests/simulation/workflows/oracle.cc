#include "tests/simulation/workflows/oracle.h"

#include <utility>

#include "broker/storage/envelope.h"
#include "broker/storage/task_block.h"

namespace penstock::broker::flowsim {

std::vector<Command> Oracle::Queries() {
  std::vector<Command> queries;
  probes_.clear();
  for (const TaskId id : touched_) {
    Probe& probe = probes_[id];
    probe.steps_ticket = log_.NewTicket();
    queries.emplace_back(GetStepsCommand{probe.steps_ticket, id, std::nullopt});
    // GetTask flushes a young record, which would hide bugs if it were sent for every task.
    if (tasks_.at(id).reason == DeadReason::kNone) continue;
    probe.task_ticket = log_.NewTicket();
    queries.emplace_back(GetTaskCommand{probe.task_ticket, id});
  }
  return queries;
}

void Oracle::Repaired(bool lossless) {
  key_holders_.clear();
  judging_ = judging_ && lossless;
}

void Oracle::Observe(std::vector<Command> commands, const CoreBatch& batch) {
  Replies replies;
  for (const Reply& reply : batch.effects.replies) replies.emplace(reply.ticket, reply);
  Judge(replies);
  commands_ = std::move(commands);
  effects_ = batch.effects;
  replies_ = std::move(replies);
  touched_.clear();
  NoteEnqueues(batch.writes);
  NoteTouched();
}

void Oracle::NoteEnqueues(const CommitBatch& writes) {
  first_new_ = list_.size();
  writes.ForEach([&](const CommitBatch::Operation& write) {
    if (write.family != Family::kBlocks || write.kind != CommitBatch::Kind::kPut) return;
    const auto block = TaskBlock::Parse(std::string(write.value.substr(kEnvelopeBytes))).value();
    for (uint32_t slot = 0; slot < block->slot_count(); ++slot) {
      const TaskId id(0, block->id().value(), slot);
      ModelTask& task = *list_.emplace_back(&tasks_[id]);
      task.id = id;
      if (!task.spec.ParseFromString(std::string(block->spec(slot)))) log_.Fail("a stored spec is malformed");
      if (log_.verbose) log_.Trace("  enqueued {}: {}", id.ToString(), task.spec.ShortDebugString());
      if (!task.spec.has_parent()) continue;
      task.parent = &tasks_.at(TaskId::Parse(task.spec.parent().task_id()).value());
      Refresh(task.parent->id);
    }
  });
}

void Oracle::NoteTouched() {
  for (const TaskEvent& event : effects_.task_events) {
    log_.Trace("  ended {}: state {}, reason {}", event.task.ToString(), static_cast<int>(event.state),
               static_cast<int>(event.dead_reason));
    ModelTask& task = tasks_.at(event.task);
    task.reason = event.dead_reason;
    if (task.is_workflow() || event.state == State::kDead) Refresh(task.id);
    if (task.parent != nullptr) Refresh(task.parent->id);
  }
  bool purged = false;
  bool redriven = false;
  for (const Command& command : commands_) {
    redriven = redriven || Accepted<RetryTaskCommand>(command) != nullptr ||
               Accepted<RetryWorkflowCommand>(command) != nullptr || Accepted<DeadTasksCommand>(command) != nullptr;
    if (const auto* queue = Accepted<QueueCommand>(command)) {
      purged = purged || queue->verb == QueueVerb::kPurge || queue->verb == QueueVerb::kDelete;
    }
    if (const auto* deletion = Accepted<DeleteTaskCommand>(command)) Refresh(deletion->task);
    if (const auto* cancel = Accepted<CancelTaskCommand>(command)) Refresh(cancel->task);
    if (const auto* signal = Accepted<SignalCommand>(command)) Refresh(signal->task);
    if (const auto* step = Accepted<ApplyStepCommand>(command)) Refresh(step->task);
    if (const auto* list = Accepted<ListChildrenCommand>(command)) Refresh(list->task);
    if (const auto* read = Accepted<GetStepsCommand>(command); read != nullptr && read->token) Refresh(read->task);
  }
  // Redrives and deletions have no events.
  for (const ModelTask* task : list_) {
    // A retry can descend several levels in one batch.
    bool retrying = redriven;
    for (const ModelTask* ancestor = task->parent; ancestor != nullptr; ancestor = ancestor->parent) {
      retrying = retrying || (ancestor->status == ModelTask::kOpen && ancestor->redrives > 0);
    }
    if (task->status == ModelTask::kDead ? retrying : purged && task->status == ModelTask::kOpen) Refresh(task->id);
  }
}

void Oracle::Judge(const Replies& answers) {
  for (auto& [id, probe] : probes_) {
    const absl::Status& status = answers.at(probe.steps_ticket).status;
    if (!status.ok() && !absl::IsNotFound(status)) log_.Fail(id.ToString() + ": " + status.ToString());
    probe.exists = status.ok();
    probe.dead = !probe.task_ticket.empty() &&
                 std::get<TaskReply>(answers.at(probe.task_ticket).value).snapshot.state == State::kDead;
  }
  if (judging_) ApplyEnds();
  for (const auto& [id, probe] : probes_) {
    tasks_.at(id).view =
        probe.exists ? log_.Parse<v1::GetWorkflowResponse>(answers.at(probe.steps_ticket)) : v1::GetWorkflowResponse();
  }
  if (!judging_) return;
  for (const Command& command : commands_) ApplyCommand(command);
  for (size_t i = first_new_; i < list_.size(); ++i) Adopt(*list_[i]);
  for (const auto& [id, probe] : probes_) {
    if (probe.exists) CheckView(tasks_.at(id), log_);
  }
  for (size_t i = first_new_; i < list_.size(); ++i) {
    ModelTask* parent = list_[i]->parent;
    if (parent == nullptr || !probes_.at(parent->id).exists) continue;
    CheckNewChild(*list_[i], log_);
    CheckKey(*parent);
  }
  for (const Command& command : commands_) CheckResults(command);
  for (const SessionMessage& message : effects_.session_messages) {
    for (const Delivery& delivery : message.deliveries) {
      ModelTask& task = tasks_.at(delivery.task);
      task.Expect(log_, task.status == ModelTask::kOpen, "", "only unfinished tasks are delivered");
      CheckKey(task);
    }
  }
}

void Oracle::ApplyEnds() {
  for (const TaskEvent& event : effects_.task_events) {
    ModelTask& task = tasks_.at(event.task);
    if (task.status == ModelTask::kDead) Redrive(task);
    task.Expect(log_, task.status == ModelTask::kOpen, "", "a task ends once");
    task.status = event.state == State::kCompleted ? ModelTask::kCompleted
                  : event.state == State::kDead    ? ModelTask::kDead
                                                   : ModelTask::kCancelled;
    task.result = ResultOf(task.id, task.spec);
    if (task.is_workflow() && task.status == ModelTask::kCompleted) {
      if (task.redrives > 0) log_.covered.insert("completed after a retry");
      if (task.parent != nullptr) log_.covered.insert("nested workflow completed");
    }
    if (task.parent == nullptr || !probes_.at(task.parent->id).exists || task.parent->spec.queue() == "relaxed")
      continue;
    task.Expect(log_, effects_.needs_sync, "", "a child's end is as durable as its parent");
  }
  for (const auto& [id, probe] : probes_) {
    ModelTask& task = tasks_.at(id);
    if (task.status == ModelTask::kDead && probe.exists && !probe.dead) {
      Redrive(task);
      task.reason = DeadReason::kNone;
    }
    if (probe.exists || (task.status != ModelTask::kOpen && task.status != ModelTask::kDead)) continue;
    log_.Trace("  deleted {}", id.ToString());
    if (task.status == ModelTask::kOpen) log_.covered.insert(task.is_workflow() ? "parent deleted" : "child deleted");
    task.status = ModelTask::kDeleted;
  }
}

void Oracle::Redrive(ModelTask& task) {
  log_.Trace("  redriven {}", task.id.ToString());
  std::string from_step;
  for (const Command& command : commands_) {
    const auto* retry = Accepted<RetryWorkflowCommand>(command);
    if (retry != nullptr && retry->task == task.id) from_step = retry->from_step;
  }
  if (!from_step.empty()) log_.covered.insert("retried from a step");
  if (task.parent != nullptr) log_.covered.insert("child redriven");
  task.Redrive(from_step);
}

void Oracle::ApplyCommand(const Command& command) {
  const auto* signal = Accepted<SignalCommand>(command);
  if (signal != nullptr && signal_requests_.insert(signal->request_id.low).second) {
    tasks_.at(signal->task).steps[signal->name].signals.push_back(JsonArray::Draw(signal->request_id.low));
  }
  const auto* step = Accepted<ApplyStepCommand>(command);
  if (step == nullptr) return;
  const v1::ApplyStepRequest& request = *step->request;
  ModelTask::StepFacts& facts = tasks_.at(step->task).steps[request.name()];
  if (request.has_start() &&
      log_.Parse<v1::ApplyStepResponse>(replies_.at(step->ticket)).step().state() == v1::STEP_STATE_PENDING) {
    const FencingToken earlier = std::exchange(facts.started_under, step->token);
    tasks_.at(step->task)
        .Expect(log_, earlier.empty() || earlier == step->token, request.name(),
                "only one run may start a `once` step");
  }
  if (facts.stored.empty()) facts.stored = request.run().result().data();
  if (request.map().last()) facts.items = request.map().offset() + static_cast<size_t>(request.map().tasks_size());
}

void Oracle::Adopt(ModelTask& child) {
  if (child.parent == nullptr) return;
  const v1::TaskParent& link = child.spec.parent();
  child.parent_redrives = child.parent->redrives;
  const ModelTask* previous = std::exchange(child.parent->steps[link.step()].children[link.index()], &child);
  if (previous == nullptr) return;
  log_.covered.insert("missing child enqueued again");
  const bool missing = previous->status == ModelTask::kCancelled || previous->status == ModelTask::kDeleted;
  child.parent->Expect(log_, missing && previous->parent_redrives < child.parent_redrives, link.step(),
                       "no step is enqueued twice");
}

void Oracle::CheckResults(const Command& command) {
  const auto check = [&](TaskId id, const v1::Step& step) {
    ModelTask& task = tasks_.at(id);
    task.Expect(log_, step.state() != v1::STEP_STATE_CANCELLED, step.name(), "a handler sees no cancelled step");
    if (step.state() != v1::STEP_STATE_COMPLETED || step.kind() == v1::STEP_KIND_MAP || step.result_omitted()) return;
    task.Expect(log_, step.result().data() == task.ValueOf(step.name()).text, step.name(),
                "a replay sees the same result");
  };
  if (const auto* apply = Accepted<ApplyStepCommand>(command)) {
    check(apply->task, log_.Parse<v1::ApplyStepResponse>(replies_.at(apply->ticket)).step());
  } else if (const auto* read = Accepted<GetStepsCommand>(command); read != nullptr && read->token) {
    const auto response = log_.Parse<v1::ReadStepsResponse>(replies_.at(read->ticket));
    for (const v1::Step& step : response.steps()) check(read->task, step);
  }
  const auto* list = Accepted<ListChildrenCommand>(command);
  if (list == nullptr) return;
  ModelTask& task = tasks_.at(list->task);
  const v1::Step& step = task.Shown(list->step);
  if (step.state() != v1::STEP_STATE_COMPLETED) return;
  const JsonArray value = task.ValueOf(list->step);
  const std::vector<std::string> expected = step.kind() == v1::STEP_KIND_MAP ? *value.items : std::vector{value.text};
  const auto response = log_.Parse<v1::ReadStepResultsResponse>(replies_.at(list->ticket));
  size_t index = list->offset;
  for (const v1::StepChild& child : response.children()) {
    const std::string result = child.state() == v1::STEP_STATE_COMPLETED ? child.result().data() : "null";
    task.Expect(log_, index < expected.size() && result == expected[index], list->step, "results come in input order");
    ++index;
  }
  task.Expect(log_, response.next_offset() == (index == expected.size() ? 0 : index), list->step,
              "no result is skipped");
}

// A redriven workflow can be cancelled, and run its always steps, before it has its key again.
void Oracle::CheckKey(ModelTask& task) {
  const auto holds = [](const ModelTask& one) { return one.status == ModelTask::kOpen && one.redrives == 0; };
  if (task.spec.key().empty() || !holds(task)) return;
  const ModelTask* previous = std::exchange(key_holders_[task.spec.queue() + "/" + task.spec.key()], &task);
  task.Expect(log_, previous == nullptr || previous == &task || !holds(*previous), "",
              "a blocked task holds its FIFO key");
}

}  // namespace penstock::broker::flowsim
