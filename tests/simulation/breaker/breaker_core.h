#ifndef PENSTOCK_TESTS_SIMULATION_BREAKER_BREAKER_CORE_H_
#define PENSTOCK_TESTS_SIMULATION_BREAKER_BREAKER_CORE_H_

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "penstock/v1/task.pb.h"
#include "tests/support/core_driver.h"

namespace penstock::broker::breaker {

// A core with a circuit breaker per group, and one worker on the queue "q" that would prefetch without limit.
class BreakerCore : public CoreDriver {
 public:
  BreakerCore(const Settings& settings, uint32_t slots, uint32_t max_attempts = 2)
      : CoreDriver(OptionsWith(max_attempts)), slots_(slots) {
    set_check_every(1);
    ThrottleChange change;
    change.per = ThrottlePer::kGroup;
    change.circuit_breaker = settings;
    Manage(ThrottleVerb::kCreate, change);
    Connect(false);
  }

  template <class Answer, class Request>
  Answer Ask(Request request) {
    request.ticket = NewTicket();
    const Reply reply = Execute(std::move(request)).replies.at(0);
    EXPECT_EQ(reply.status, absl::OkStatus());
    return std::get<Answer>(reply.value);
  }
  ThrottleReply Manage(ThrottleVerb verb, const ThrottleChange& change = {}, const std::string& scope = "") {
    ThrottleCommand command{Ticket(), verb, "crm", std::make_shared<ThrottleChange>(change)};
    command.scope = scope;
    return Ask<ThrottleReply>(command);
  }
  MeterView MeterOf(const std::string& group) {
    const ThrottleReply reply = Manage(ThrottleVerb::kGet);
    for (const MeterView& meter : reply.throttle.meters) {
      if (meter.scope == group) return meter;
    }
    MeterView unlisted;
    unlisted.circuit = CircuitState::kClosed;
    return unlisted;
  }
  QueueCounters Counters(const std::string& queue = "q") {
    QueueCommand command;
    command.verb = QueueVerb::kGet;
    command.queue = queue;
    return Ask<QueueReply>(command).queue.counters;
  }

  // Returns the first task. Its queue is "q" unless `task` names one.
  TaskId Enqueue(const std::string& group, size_t count, NewTask task = NewTask()) {
    v1::TaskSpec spec;
    spec.set_group(group);
    const std::string bytes = spec.SerializeAsString();
    if (task.queue.empty()) task.queue = "q";
    task.type = "t";
    task.group = group;
    task.spec = bytes;
    EnqueueCommand command;
    command.tasks.assign(count, task);
    const EnqueueReply reply = Ask<EnqueueReply>(command);
    for (const EnqueueResult& result : reply.results) groups[result.task] = group;
    return reply.results.at(0).task;
  }

  // Failed and snoozed tasks are due again immediately.
  SessionInput Report(TaskId task, OutcomeKind kind, const char* error_type = "Down") const {
    SessionInput input;
    input.stream = stream_;
    TaskOutcome& outcome = input.outcomes.emplace_back();
    outcome.task = task;
    outcome.token = running.at(task).token;
    outcome.kind = kind;
    outcome.error.type = error_type;
    outcome.delay = 0;
    return input;
  }
  void End(TaskId task, OutcomeKind kind, const char* error_type = "Down") {
    SessionInput input = Report(task, kind, error_type);
    running.erase(task);
    Execute(std::move(input));
  }
  // Ends the running task with the lowest ID.
  TaskId EndOne(OutcomeKind kind, const char* error_type = "Down") {
    const TaskId task = RunningTasks().at(0);
    End(task, kind, error_type);
    return task;
  }
  // In one frame.
  void EndAll(OutcomeKind kind) {
    SessionInput input;
    input.stream = stream_;
    for (const TaskId task : RunningTasks()) input.outcomes.push_back(Report(task, kind).outcomes.at(0));
    running.clear();
    Execute(std::move(input));
  }
  std::vector<TaskId> RunningTasks() const {
    std::vector<TaskId> tasks;
    for (const auto& [task, delivery] : running) tasks.push_back(task);
    return tasks;
  }

  void Wait(Span time) { Collect(Advance(time)); }
  void Restart() {
    Crash();
    Connect(true);
  }
  void ReplaceWorker() {
    running.clear();
    Execute(SessionBroken{stream_});
    Wait(options().session_grace);
    Connect(false);
  }

  std::map<TaskId, Delivery> running;
  std::map<TaskId, std::string> groups;

 private:
  static CoreOptions OptionsWith(uint32_t max_attempts) {
    CoreOptions made;
    made.queue_defaults.retry_policy.max_attempts = max_attempts;
    return made;
  }
  void Connect(bool resume) {
    OpenSessionCommand open;
    open.stream = stream_ = NewTicket();
    open.resume = resume;
    open.session_id = "session";
    open.worker_name = "w";
    open.queues = {"q"};
    open.types = {{"t", 0}};
    open.concurrency = slots_;
    open.lease = 12 * kHour;
    for (const auto& [task, delivery] : running) open.held_tasks.push_back({task, delivery.token, true});
    Execute(open);
    SessionInput input;
    input.stream = stream_;
    input.credit = 1'000'000;
    Execute(input);
  }
  Effects Execute(Command command) {
    Effects effects = Step(std::move(command));
    if (core().next_deadline().wall <= now().wall) AppendEffects(Advance(0), &effects);
    Collect(effects);
    return effects;
  }
  void Collect(const Effects& effects) {
    for (const SessionMessage& message : effects.session_messages) {
      EXPECT_TRUE(message.refusals.empty());
      for (const Delivery& delivery : message.deliveries) EXPECT_TRUE(running.emplace(delivery.task, delivery).second);
    }
  }

  const uint32_t slots_;
  Ticket stream_;
};

}  // namespace penstock::broker::breaker

#endif  // PENSTOCK_TESTS_SIMULATION_BREAKER_BREAKER_CORE_H_
