#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_SESSION_FIXTURE_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_SESSION_FIXTURE_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/tasks/convert.h"
#include "broker/core/recovery/rebuild.h"
#include "google/protobuf/text_format.h"
#include "gtest/gtest.h"
#include "tests/simulation/mixed/census.h"
#include "tests/support/core_driver.h"

namespace penstock::broker::mixed {

// A core with one streaming worker for the type "t" in the queue "q". The store is audited after every commit.
class SessionFixture : public ::testing::Test, private RebuildListener {
 protected:
  using Tasks = std::vector<TaskId>;

  explicit SessionFixture(const CoreOptions& options = {}) : driver_(options) {
    driver_.set_check_every(1);
    Connect(/*resume=*/false);
  }

  template <class Message>
  static Message FromText(const std::string& text) {
    Message message;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &message)) << text;
    return message;
  }

  void Advance(Span by) { Receive(driver_.Advance(by)); }

  // Unlike Advance, this gives the core a step each second.
  void Wait(Span duration) {
    for (Span passed = 0; passed < duration; passed += kSecond) Advance(kSecond);
  }

  // Each command takes a millisecond.
  Effects Apply(Command command) {
    Effects effects = driver_.Step(std::move(command));
    Receive(effects);
    Advance(kMilli);
    return effects;
  }

  void ApplyTogether(std::vector<Command> commands) {
    Receive(driver_.Step(std::move(commands)));
    Advance(kMilli);
  }

  Reply Do(Command command) {
    Reply reply = Apply(std::move(command)).replies.at(0);
    EXPECT_EQ(reply.status, absl::OkStatus());
    return reply;
  }

  EnqueueCommand MakeEnqueue(const std::string& options) {
    auto spec = FromText<v1::TaskSpec>(options);
    if (spec.queue().empty()) spec.set_queue("q");
    if (spec.type().empty() && !spec.has_workflow()) spec.set_type("t");
    return ToTasks(FieldPath("task"), spec, ApiLimits(), driver_.now().wall).value().command;
  }

  TaskId Enqueue(const std::string& options = "") {
    return std::get<EnqueueReply>(Do(MakeEnqueue(options)).value).results.at(0).task;
  }

  void Connect(bool resume, const Tasks& held = {}, const Tasks& stuck = {}) {
    OpenSessionCommand open;
    open.stream = stream_ = driver_.NewTicket();
    open.session_id = "session";
    open.resume = resume;
    open.queues = {"q"};
    open.types = {{"t", 0, dead_hook_}};
    for (const std::string& type : more_types_) open.types.push_back({type, 0, dead_hook_});
    open.concurrency = concurrency_;
    open.is_library = is_library_;
    open.lease = 12 * kHour;
    open.durable_steps = true;
    for (const TaskId task : held) open.held_tasks.push_back({task, tokens_.at(task), true});
    Apply(open);
    SessionInput input;
    input.credit = 100;
    input.stuck_changed = !stuck.empty();
    input.stuck_tasks = stuck;
    Send(input);
  }

  void Restart(const Tasks& held = {}, const Tasks& stuck = {}) {
    driver_.Crash();
    Connect(/*resume=*/true, held, stuck);
  }

  void Repair() {
    MemoryStore repaired;
    ASSERT_TRUE(RebuildStore(driver_.options(), driver_.store(), driver_.now().wall, &repaired, this).ok());
    driver_.RestartFrom(repaired);
    Connect(/*resume=*/false);
  }

  SessionInput OnStream(SessionInput input) const {
    input.stream = stream_;
    return input;
  }
  Effects Send(SessionInput input) { return Apply(OnStream(std::move(input))); }

  // A failed or snoozed task is due again after a second.
  SessionInput Outcome(TaskId task, OutcomeKind kind) {
    SessionInput input;
    TaskOutcome& outcome = input.outcomes.emplace_back();
    outcome.task = task;
    outcome.token = tokens_.at(task);
    outcome.kind = kind;
    outcome.delay = kSecond;
    return input;
  }

  void Start(TaskId task) {
    SessionInput input;
    input.starts.push_back({task, tokens_.at(task)});
    Send(input);
  }

  void Complete(TaskId task) { Send(Outcome(task, OutcomeKind::kCompleted)); }

  // Returns the deliveries since the last call.
  Tasks Delivered() { return std::exchange(delivered_, {}); }
  CensusTask Get(TaskId task) { return TakeCensus(driver_.options(), driver_.store()).value().tasks.at(task); }
  QueueView GetQueue(const std::string& name = "q") {
    return std::get<QueueReply>(Do(QueueCommand{{}, QueueVerb::kGet, name, {}}).value).queue;
  }

  void ExpectWaitsFor(TaskId task, WaitReason::Code code, TaskId other) {
    const WaitReason reason = std::get<ExplainReply>(Do(ExplainTaskCommand{{}, task}).value).reasons.at(0);
    EXPECT_EQ(reason.code, code) << reason.text;
    EXPECT_EQ(reason.tasks, Tasks{other});
  }

  CoreDriver driver_;
  std::map<TaskId, FencingToken> tokens_;
  std::vector<Refusal> refusals_;
  std::vector<DeadTask> dead_tasks_;
  // For the next Connect.
  uint32_t concurrency_ = 100;
  bool is_library_ = false;
  bool dead_hook_ = false;
  std::vector<std::string> more_types_;

 private:
  void Receive(const Effects& effects) {
    for (const SessionMessage& message : effects.session_messages) {
      refusals_.insert(refusals_.end(), message.refusals.begin(), message.refusals.end());
      dead_tasks_.insert(dead_tasks_.end(), message.dead_tasks.begin(), message.dead_tasks.end());
      for (const Delivery& delivery : message.deliveries) {
        delivered_.push_back(delivery.task);
        tokens_[delivery.task] = delivery.token;
      }
    }
  }

  void OnSaved(const SavedTask& /*task*/) override {}
  void OnLost(const LostTask& task) override { ADD_FAILURE() << task.why; }

  Ticket stream_;
  Tasks delivered_;
};

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_SESSION_FIXTURE_H_
