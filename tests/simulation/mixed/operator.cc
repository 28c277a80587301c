#include "tests/simulation/mixed/operator.h"

#include <iterator>
#include <utility>
#include <vector>

#include "broker/api/tasks/update_task.h"
#include "tests/simulation/mixed/specs.h"

namespace penstock::broker::mixed {

void Operator::Tick() {
  const bool quiet = context_.world.quiet();
  context_.After(quiet ? 5 * kSecond : context_.random.About(200 * kMilli), [this] { Tick(); });
  if (!quiet) return Act();
  for (const auto& [id, task] : census_.tasks) {
    if (!IsFinal(task.state)) Explain(id);
  }
}

// The commands of a burst often share a commit.
void Operator::Act() {
  if (erases_ && context_.random.OneIn(4)) Erase();
  if (context_.random.OneIn(3)) {
    Send("preview an erasure by key",
         erasure::EraseCommand{.ticket = {}, .queue = kOrders, .unique_key = "u0", .dry_run = true});
  }
  const TaskId task = PickTask();
  for (int commands = context_.random.OneIn(5) ? 4 : 1; commands > 0; --commands) {
    context_.random.OneIn(4) ? ActOnQueue(context_.random.Pick(kWorkQueues)) : ActOnTask(task);
  }
}

void Operator::Send(const std::string& name, Command command) {
  context_.Call(std::move(command), [this, name](const Reply& reply) {
    if (reply.status.ok()) context_.Count("operator: " + name);
  });
}

TaskId Operator::PickTask() {
  std::vector<TaskId> candidates = context_.recent_tasks;
  for (const auto& [id, task] : census_.tasks) {
    if (task.queue != kEvents && (!IsFinal(task.state) || task.state == State::kDead)) candidates.push_back(id);
  }
  return candidates.empty() ? TaskId(1) : context_.random.Pick(candidates);
}

void Operator::ActOnTask(TaskId task) {
  switch (context_.random.Below(12)) {
    case 0:
    case 1:
      return Send("cancel", CancelTaskCommand{Ticket(), task, context_.random.OneIn(2) ? "unwanted" : "",
                                              task.value() % 2, /*force=*/true});
    case 2:
    case 3:
      return Send("retry", RetryTaskCommand{Ticket(), task, /*force=*/true, /*bulk=*/task.value() % 2 == 1});
    case 4:
      context_.ledger.restarted.insert(task);
      return Send("retry from a step", RetryWorkflowCommand{Ticket(), task, "s0"});
    case 5:
      context_.ledger.removed.insert(task);
      return Send("delete", DeleteTaskCommand{Ticket(), task});
    case 6:
      if (const CensusTask* known = census_.Find(task)) {
        context_.ledger.removed.insert(task);
        Send("move", MoveTaskCommand{Ticket(), task, known->queue, known->queue == kFailed ? "" : kFailed});
      }
      return;
    case 7:
    case 8:
      return Update(task);
    case 9:
    case 10:
      return Signal(task);
    default:
      return Explain(task);
  }
}

void Operator::CheckConditions(const std::string& queue) {
  context_.Call(QueueCommand{Ticket(), QueueVerb::kGet, queue, {}}, [this](const Reply& reply) {
    const auto* got = std::get_if<QueueReply>(&reply.value);
    if (got == nullptr) return;
    for (const conditions::Failing& failing : got->queue.conditions.failing) {
      context_.Count("queue reported as failing");
      if (failing.failed < 3 || failing.failed > failing.attempts || failing.task.empty() ||
          failing.failed > got->queue.counters.failed_total) {
        context_.world.OnProblem("conditions", "implausible failures in queue " + got->queue.name);
      }
    }
  });
}

void Operator::Erase() {
  SimRandom& random = context_.random;
  Ledger& ledger = context_.ledger;
  erasure::EraseCommand command{.ticket = {}, .queue = random.Pick(kWorkQueues), .queue_patterns = {"*"}};
  command.task = PickTask();
  if (!census_.tasks.empty()) {
    const auto any = std::next(census_.tasks.begin(), static_cast<int>(random.Below(census_.tasks.size())));
    if (any->second.queue != kEvents) command.task = any->first;
  }
  // The erasure of a running child stays pending, and so may outlast a restart.
  for (const auto& [id, task] : census_.tasks) {
    if (task.state != State::kRunning || !task.spec.has_parent() || !random.OneIn(2)) continue;
    command.task = TaskId::Parse(task.spec.parent().task_id()).value();
  }
  command.dry_run = random.OneIn(5);
  if (command.dry_run) return Send("preview an erasure", command);
  ledger.erasing = true;
  command.request = context_.world.NextNumber();
  if (random.OneIn(5)) {
    command.task = TaskId();
    command.unique_key = "u" + std::to_string(random.Below(2));
    ledger.key_erasures_sent.insert(command.unique_key);
    return Send("erase by key", command);
  }
  ledger.erasures_sent.insert(command.task);
  context_.Call(command, [this, task = command.task](const Reply& reply) {
    const auto* erased = std::get_if<erasure::EraseReply>(&reply.value);
    if (erased == nullptr) return;
    if (erased->refused) return context_.Count("erasure refused");
    context_.ledger.erased.insert(task);
    if (erased->related > 0) context_.Count("related tasks erased");
    if (erased->pending > 0) context_.Count("erasure pending");
  });
}

void Operator::Update(TaskId task) {
  const CensusTask* known = census_.Find(task);
  if (known == nullptr || known->spec.queue().empty()) return;
  static constexpr const char* kFields[] = {"queue", "group", "priority", "delay", "life_timeout"};
  const std::string field = context_.random.Pick(kFields);
  const v1::TaskSpec& spec = known->spec;
  // The API rejects this before it reaches the core.
  if (field == "queue" && spec.has_parent() && (!spec.key().empty() || spec.has_workflow())) return;
  v1::UpdateTaskRequest request;
  *request.mutable_spec() = DrawTask(context_.random);
  request.set_retry(known->state == State::kDead);
  UpdateTaskCommand update =
      ToCommand(request, {field}, spec, ApiLimits(), context_.world.clock().truth()).value().command;
  update.task = task;
  update.revision = known->record.revision();
  Send("update", std::move(update));
}

void Operator::Signal(TaskId task) {
  SignalCommand signal;
  signal.task = task;
  signal.name = kSignal;
  signal.data = std::to_string(context_.world.NextNumber());
  Send("signal", std::move(signal));
}

void Operator::ActOnQueue(const std::string& queue) {
  SimRandom& random = context_.random;
  QueueCommand command{Ticket(), QueueVerb::kUpdate, queue, {}};
  switch (random.Below(purges_ ? 11 : 8)) {
    case 0:
      command.verb = QueueVerb::kPause;
      command.duration = random.Between(0, 4) * kSecond;
      return Send("pause", command);
    case 1:
      command.verb = QueueVerb::kResume;
      return Send("resume", command);
    case 2:
      if (queue == kFailed) context_.ledger.dead_letter_queue_limited = true;
      command.settings.max_waiting = random.Between(2, 12);
      command.settings.drop_oldest = random.OneIn(2);
      return Send("limit", command);
    case 3:
      return Send("redrive", DeadTasksCommand{Ticket(), DeadVerb::kRedrive, queue, ""});
    case 4:
      return Send("release a key", ReleaseKeyCommand{Ticket(), queue, random.Pick(kOrderingKeys)});
    case 5:
      return Send("invalidate", result_cache::InvalidateCommand{Ticket(), queue, std::nullopt});
    case 6:
      CheckConditions(queue);
      return Send("reset circuits", ThrottleCommand{Ticket(), ThrottleVerb::kReset, kBreaker, nullptr});
    case 7:
      context_.failing_group = random.OneIn(2) ? random.Pick(kTenants) : "";
      return Send("compact", compaction::StartCommand());
    case 8:
      context_.ledger.purged = true;
      return Send("purge dead tasks", DeadTasksCommand{Ticket(), DeadVerb::kPurge, queue, ""});
    default:
      context_.ledger.purged = true;
      command.verb = queue == kScratch ? QueueVerb::kDelete : QueueVerb::kPurge;
      command.force = true;
      if (erases_) {
        context_.ledger.erasing = true;
        command.related_queue_patterns = {"*"};
      }
      command.end_pull_leases = random.OneIn(2);
      return Send(queue == kScratch ? "delete a queue" : "purge", command);
  }
}

void Operator::Explain(TaskId task) {
  context_.Call(ExplainTaskCommand{Ticket(), task}, [this, task](const Reply& reply) {
    const CensusTask* known = census_.Find(task);
    if (!reply.status.ok() || known == nullptr) return;
    const auto& explained = std::get<ExplainReply>(reply.value);
    const State state = explained.state;
    const bool waits = state == State::kBlocked || state == State::kScheduled || state == State::kRetryable;
    context_.Expect(!waits || !explained.reasons.empty(), "explain", task, "it waits without a reason");
    for (const WaitReason& reason : explained.reasons) {
      using Code = WaitReason::Code;
      if (reason.code == Code::kCircuitOpen) context_.Count("circuit open");
      const bool of_child = state == State::kBlocked && !reason.tasks.empty();
      if (reason.until != 0 || of_child) continue;
      if (reason.code == Code::kSignal) Signal(task);
      if (reason.code == Code::kStopped) Send("resume a stopped workflow", RetryTaskCommand{Ticket(), task});
      if (reason.code == Code::kNoWorkerWithRelease) {
        context_.Count("release without a worker");
        deployer_.Move(task, context_.release);
      }
      if (reason.code == Code::kQueuePaused)
        Send("resume", QueueCommand{Ticket(), QueueVerb::kResume, known->queue, {}});
      const CensusTask* holder = reason.code == Code::kKeyHeld ? census_.Find(reason.tasks.at(0)) : nullptr;
      if (holder != nullptr && (holder->state == State::kDead || holder->queue != known->queue)) {
        Send("release a key", ReleaseKeyCommand{Ticket(), known->queue, known->spec.key()});
      }
    }
  });
}

}  // namespace penstock::broker::mixed
