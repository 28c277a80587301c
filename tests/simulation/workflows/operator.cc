#include "tests/simulation/workflows/operator.h"

#include <algorithm>
#include <memory>

#include "common/name_hash.h"

namespace penstock::broker::flowsim {
namespace {

enum Action { kRedrive, kRetry, kRedriveAll, kCancel, kDelete, kPurge, kDeleteQueue, kPause, kLimit, kThrottle };

}  // namespace

void FlowOperator::Prepare(const std::string& queue, std::vector<Command>* commands) {
  QueueCommand create;
  create.ticket = log_.NewTicket();
  create.queue = queue;
  create.settings.relaxed = queue == "relaxed";
  commands->emplace_back(create);
  // The fixed ticket replaces an earlier subscription.
  commands->emplace_back(SubscribeCommand{Ticket(NameHash(queue)), queue, ""});
}

SignalCommand FlowOperator::Signal(TaskId task, const std::string& name) {
  SignalCommand signal;
  signal.ticket = log_.NewTicket();
  signal.task = task;
  signal.name = name;
  signal.request_id.low = signal.ticket.value();
  signal.data = JsonArray::Draw(signal.request_id.low).text;
  return signal;
}

TaskId FlowOperator::Pick(ModelTask::Status status, std::string_view verb) {
  const bool leaves = random_.OneIn(2);
  std::vector<ModelTask*> fitting = oracle_.tasks();
  std::erase_if(fitting,
                [&](const ModelTask* task) { return task->status != status || !(leaves || task->is_workflow()); });
  const TaskId id = (fitting.empty() ? random_.Pick(oracle_.tasks()) : random_.Pick(fitting))->id;
  log_.Trace("  {} {}", verb, id.ToString());
  return id;
}

std::optional<Command> FlowOperator::DrawRedrive() {
  const Ticket ticket = log_.NewTicket();
  if (Draws(kRedrive, 10)) return RetryTaskCommand{ticket, Pick(ModelTask::kDead, "retry")};
  if (Draws(kRetry, 4)) {
    const std::string step = fmt::format("s{}", random_.Below(3));
    return RetryWorkflowCommand{ticket, Pick(ModelTask::kDead, "retry from " + step), step};
  }
  if (!Draws(kRedriveAll, 2)) return std::nullopt;
  log_.Trace("  redrive or purge dead tasks");
  return DeadTasksCommand{ticket, random_.OneIn(4) ? DeadVerb::kPurge : DeadVerb::kRedrive, random_.Pick(kQueues), ""};
}

std::optional<Command> FlowOperator::DrawTaskAction() {
  const Ticket ticket = log_.NewTicket();
  if (Draws(kCancel, 5)) {
    if (last_cancelled_.empty() || !random_.OneIn(3)) last_cancelled_ = Pick(ModelTask::kOpen, "cancel");
    return CancelTaskCommand{ticket, last_cancelled_, random_.OneIn(2) ? "" : "a reason"};
  }
  if (Draws(kDelete, 3))
    return DeleteTaskCommand{ticket, Pick(random_.OneIn(3) ? ModelTask::kDead : ModelTask::kOpen, "delete")};
  if (random_.Percent(4)) return ExplainTaskCommand{ticket, Pick(ModelTask::kOpen, "explain")};
  if (!random_.Percent(15)) return std::nullopt;
  if (!last_signal_ || !random_.OneIn(5)) {
    const std::string name = fmt::format("s{}", random_.Below(4));
    last_signal_ = Signal(Pick(ModelTask::kOpen, "signal " + name), name);
  }
  last_signal_->ticket = ticket;
  return *last_signal_;
}

std::optional<Command> FlowOperator::DrawQueueAction() {
  QueueCommand command;
  command.ticket = log_.NewTicket();
  command.queue = random_.Pick(kQueues);
  if (options_.limits && Draws(kThrottle, 1.5)) {
    const auto change = std::make_shared<ThrottleChange>();
    change->queues.emplace(1, command.queue);
    change->per = random_.OneIn(2) ? ThrottlePer::kAll : ThrottlePer::kType;
    change->max_running = static_cast<uint32_t>(random_.Between(1, 3));
    if (random_.OneIn(2)) change->rate = ThrottleRate{2, kSecond, 0};
    if (change->max_running == 3u) change->circuit_breaker = breaker::Settings{50, 2, kSecond, 2 * kSecond};
    log_.Trace("  throttle {}", command.queue);
    return ThrottleCommand{command.ticket, ThrottleVerb::kCreate, command.queue, change};
  }
  if (options_.limits && Draws(kLimit, 4)) {
    command.verb = QueueVerb::kUpdate;
    command.settings.max_waiting = random_.Below(5);
    command.settings.max_waiting_bytes = random_.OneIn(3) ? 1 + random_.Below(2'000) : 0;
    command.settings.drop_oldest = random_.OneIn(3);
  } else if (Draws(kPause, 2)) {
    command.verb = QueueVerb::kPause;
    command.duration = random_.Between(1, 10) * kSecond;
    if (random_.OneIn(3)) command.part = {CoolScope::kType, random_.OneIn(2) ? "graph" : "handler"};
  } else if (Draws(kPurge, 1)) {
    command.verb = QueueVerb::kPurge;
  } else if (options_.deletes_queues && Draws(kDeleteQueue, 1)) {
    command.verb = QueueVerb::kDelete;
    command.force = true;
  } else {
    return std::nullopt;
  }
  log_.Trace("  queue {}: verb {}", command.queue, static_cast<int>(command.verb));
  return command;
}

void FlowOperator::Act(std::vector<Command>* commands) {
  if (oracle_.tasks().size() < 3 || random_.Percent(6)) {
    commands->emplace_back(EnqueueOf(log_.NewTicket(), DrawTask(random_, 0)));
    return;
  }
  std::optional<Command> action = DrawRedrive();
  const int64_t position = action ? 0 : random_.Between(0, std::ssize(*commands));
  if (!action) action = DrawTaskAction();
  if (!action) action = DrawQueueAction();
  if (!action) return;
  std::vector<Command> added = {*action};
  if (const auto* queue = std::get_if<QueueCommand>(&*action)) Prepare(queue->queue, &added);
  commands->insert(commands->begin() + position, added.begin(), added.end());
}

}  // namespace penstock::broker::flowsim
