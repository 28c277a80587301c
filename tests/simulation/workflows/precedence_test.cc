#include "broker/model/precedence.h"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "broker/model/throttle.h"
#include "tests/simulation/workflows/fixture.h"

namespace penstock::broker::flowsim::precedence_test {
namespace {

using Tasks = std::vector<TaskId>;

constexpr const char* kChain = R"(workflow { name: 'chain'
    steps { name: 'a' task { type: 'leaf' } }
    steps { name: 'b' depends_on: 'a' task { type: 'leaf' } }
    steps { name: 'c' depends_on: 'b' task { type: 'leaf' } } })";

// The worker gets tasks only when a test asks for them.
class WorkflowPrecedenceTest : public WorkflowFixture {
 protected:
  WorkflowPrecedenceTest() : WorkflowFixture(/*credit=*/0) {}

  Tasks Take(uint32_t count) {
    delivered_.clear();
    SessionInput input;
    input.stream = stream_;
    input.credit = count;
    Do(input);
    return delivered_;
  }
  TaskId Next() { return Take(1).at(0); }

  Tasks Poll(uint32_t count, bool durable_steps = true) {
    pull::PollCommand poll;
    poll.ticket = driver_.NewTicket();
    poll.poller.queues = {"a", "b"};
    poll.poller.durable_steps = durable_steps;
    poll.max_tasks = count;
    const Reply reply = Do(poll);
    Tasks tasks;
    for (const auto& leased : std::get<pull::PollReply>(reply.value).tasks) tasks.push_back(leased.delivery.task);
    return tasks;
  }

  // Each task is older than everything that follows.
  Tasks Backlog(int count, const std::string& spec = "type: 'handler'") {
    Tasks tasks(count);
    for (TaskId& task : tasks) {
      task = Enqueue(spec);
      driver_.Advance(kMilli);
    }
    return tasks;
  }

  TaskId Start(const std::string& options = "") {
    const TaskId task = Enqueue("type: 'handler' " + options);
    EXPECT_EQ(Next(), task);
    return task;
  }
  void Await(TaskId task, const std::string& step, const std::string& name = "step") {
    Apply(task, "name: '" + name + "' " + step);
    End(task, OutcomeKind::kSnoozed, name);
  }
  // Handlers that sleep until Wake.
  Tasks Sleepers(int count, const std::string& options = "") {
    Tasks tasks(count);
    for (TaskId& task : tasks) {
      task = Start(options);
      Await(task, "sleep { seconds: 2 }");
    }
    return tasks;
  }
  void Wake() { driver_.Advance(2 * kSecond); }

  void DropOldestBeyond(uint64_t max_waiting) {
    QueueSettingsChange limit;
    limit.max_waiting = max_waiting;
    limit.drop_oldest = true;
    EXPECT_EQ(Do(QueueCommand{ticket_, QueueVerb::kUpdate, "a", limit}).status, absl::OkStatus());
  }
  uint64_t Position(TaskId task) { return std::get<ExplainReply>(Do(ExplainTaskCommand{ticket_, task}).value).before; }
};

TEST_F(WorkflowPrecedenceTest, WokenHandlerGoesFirstAndWaitsSinceItsWake) {
  const TaskId woken = Sleepers(1).at(0);
  const Tasks backlog = Backlog(2);
  Wake();
  const auto queue = [&] {
    return std::get<QueueReply>(Do(QueueCommand{ticket_, QueueVerb::kGet, "a", {}}).value).queue;
  };
  EXPECT_EQ(driver_.now().wall - queue().oldest_available, 2 * kSecond + 2 * kMilli);
  EXPECT_EQ(Take(3), (Tasks{woken, backlog[0], backlog[1]}));
  End(woken, OutcomeKind::kCompleted);
  EXPECT_EQ(queue().times.wait.sum, 2 * kMilli);
}

TEST_F(WorkflowPrecedenceTest, SignalledHandlerWithAFifoKeyGoesFirstButItsSuccessorDoesNot) {
  const TaskId woken = Start("key: 'k' group: 'g'");
  Await(woken, "signal { name: 'go' }");
  const Tasks backlog = Backlog(1, "type: 'handler' key: 'other' group: 'g'");
  const Tasks successor = Backlog(1, "type: 'handler' key: 'k' group: 'g'");
  SignalCommand signal;
  signal.ticket = ticket_;
  signal.task = woken;
  signal.name = "go";
  Do(signal);
  ASSERT_EQ(Next(), woken);
  End(woken, OutcomeKind::kCompleted);
  EXPECT_EQ(Take(2), (Tasks{backlog[0], successor[0]}));
}

TEST_F(WorkflowPrecedenceTest, RetryOrLossGoesFirstOnlyAfterAStoredStep) {
  const TaskId plain = Start();
  const TaskId retried = Start();
  const TaskId lost = Start();
  const Tasks backlog = Backlog(1);
  Apply(retried, "name: 's' run {}");
  Apply(lost, "name: 's' run {}");
  SessionInput input;
  input.stream = stream_;
  input.starts.push_back({lost, tokens_.at(lost)});
  Do(input);
  End(plain, OutcomeKind::kFailed);
  End(retried, OutcomeKind::kFailed);
  driver_.Advance(kHour);
  EXPECT_EQ(Poll(4), (Tasks{retried, lost, backlog[0], plain}));
}

TEST_F(WorkflowPrecedenceTest, OrderSurvivesARestart) {
  const TaskId woken = Sleepers(1).at(0);
  const TaskId parent = Start();
  const Tasks backlog = Backlog(1);
  Await(parent, "call { type: 'leaf' key: 'k' }");
  Wake();
  driver_.Crash();
  driver_.Advance(kMinute);
  const Tasks order = Poll(3);
  EXPECT_EQ(order.at(0), woken);
  EXPECT_EQ(order.at(1).ToString(), StepOf(parent, 0).task_id());
  EXPECT_EQ(order.at(2), backlog[0]);
}

TEST_F(WorkflowPrecedenceTest, WorkerWithoutDurableStepsSkipsWokenHandlers) {
  Sleepers(1);
  const Tasks backlog = Backlog(2);
  Wake();
  EXPECT_EQ(Poll(3, /*durable_steps=*/false), backlog);
}

TEST_F(WorkflowPrecedenceTest, HigherPriorityStillGoesFirst) {
  const TaskId woken = Sleepers(1).at(0);
  Wake();
  const TaskId urgent = Enqueue("type: 'leaf' priority: 6");
  EXPECT_EQ(Take(2), (Tasks{urgent, woken}));
}

TEST_F(WorkflowPrecedenceTest, WorkflowsOvertakeOnlyWithinTheShareOfTheirGroup) {
  const Tasks woken = Sleepers(12, "group: 'g'");
  Backlog(12, "type: 'handler' group: 'g'");
  const Tasks others = Backlog(12, "type: 'handler' group: 'h'");
  Wake();
  driver_.Crash();  // resets the usage of both groups
  const Tasks order = Poll(12);
  for (const Tasks& group : {woken, others}) {
    EXPECT_EQ(std::ranges::count_if(order, [&](TaskId task) { return std::ranges::count(group, task) > 0; }), 6);
  }
}

TEST_F(WorkflowPrecedenceTest, ThrottledWorkflowsDelayNobodyAndGetTheNextFreeSlot) {
  const Tasks woken = Sleepers(2);
  const TaskId plain = Backlog(1, "type: 'leaf'").at(0);
  Backlog(1);
  Wake();
  const auto limit = std::make_shared<ThrottleChange>();
  limit->types = std::vector<std::string>{"handler"};
  limit->max_running = 1;
  Do(ThrottleCommand{ticket_, ThrottleVerb::kCreate, "one", limit});
  ASSERT_EQ(Take(4), (Tasks{woken[0], plain}));
  End(woken[0], OutcomeKind::kCompleted);
  EXPECT_EQ(delivered_.back(), woken[1]);
}

TEST_F(WorkflowPrecedenceTest, NestedChildrenFinishBeforeTheirSiblingsStart) {
  const TaskId root = Start();
  const Tasks backlog = Backlog(1);
  Apply(root, "name: 'first' call { type: 'handler' }");
  Await(root, "call { type: 'handler' }");
  for (int i = 0; i < 2; ++i) {
    const TaskId child = Next();
    ASSERT_EQ(child.ToString(), StepOf(root, i).task_id());
    driver_.Advance(kMilli);
    Await(child, "call { type: 'leaf' }");
    End(Next(), OutcomeKind::kCompleted);
    ASSERT_EQ(Next(), child);
    End(child, OutcomeKind::kCompleted);
  }
  EXPECT_EQ(Take(2), (Tasks{root, backlog[0]}));
}

TEST_F(WorkflowPrecedenceTest, ChainsFinishOneAfterAnother) {
  const std::string chain = kChain;
  for (const std::string& spec : {chain, "workflow { name: 'outer' steps { name: 'inner' task { " + chain + " } } }"}) {
    for (const TaskId graph : Backlog(10, spec)) {
      for (int step = 0; step < 3; ++step) {
        ASSERT_EQ(StateOf(graph), State::kBlocked);
        End(Next(), OutcomeKind::kCompleted);
      }
      ASSERT_NE(StateOf(graph), State::kBlocked);
    }
  }
}

TEST_F(WorkflowPrecedenceTest, FanOutDoesNotStarveOlderTasks) {
  const TaskId parent = Start();
  const Tasks backlog = Backlog(4, "type: 'leaf'");
  std::string children;
  for (int i = 0; i < 100; ++i) children += "tasks { type: 'leaf' } fingerprints: 1 ";
  Apply(parent, "name: 'all' map { " + children + "}");
  Tasks order = Take(40);
  for (const TaskId task : Poll(40)) order.push_back(task);
  for (size_t i = 0; i < backlog.size(); ++i) EXPECT_EQ(order.at(i * (kMaxOvertakes + 1) + kMaxOvertakes), backlog[i]);
}

TEST_F(WorkflowPrecedenceTest, BusyLoopDoesNotStarveOlderTasks) {
  const TaskId loop = Start();
  const Tasks backlog = Backlog(1);
  for (uint32_t turn = 0; turn <= kMaxOvertakes; ++turn) {
    Await(loop, "sleep { nanos: 1000 }", std::to_string(turn));
    driver_.Advance(kMilli);
    ASSERT_EQ(Next(), turn < kMaxOvertakes ? loop : backlog[0]);
  }
}

TEST_F(WorkflowPrecedenceTest, ExplainPredictsTheOrder) {
  Tasks tasks = Sleepers(20);
  for (const TaskId task : Backlog(3)) tasks.push_back(task);
  Wake();
  Tasks predicted(tasks.size());
  for (const TaskId task : tasks) predicted.at(Position(task)) = task;
  EXPECT_EQ(Take(23), predicted);
}

TEST_F(WorkflowPrecedenceTest, WokenHandlerIsNeitherDroppedNorExpired) {
  const TaskId woken = Sleepers(1, "start_within { seconds: 3 }").at(0);
  Wake();
  driver_.Advance(5 * kSecond);
  DropOldestBeyond(1);
  const Reply full = Do(EnqueueOf(ticket_, FromText<v1::TaskSpec>("queue: 'a' type: 'leaf'")));
  EXPECT_TRUE(absl::IsResourceExhausted(full.status));
  DropOldestBeyond(2);
  const Tasks backlog = Backlog(2);
  EXPECT_EQ(Take(3), (Tasks{woken, backlog[1]}));
}

TEST_F(WorkflowPrecedenceTest, TaskWhoseCallbackHasArrivedIsNotDropped) {
  const TaskId task = Start();
  Do(OpenCallbackCommand{ticket_, task, tokens_.at(task), kHour, 1});
  End(task, OutcomeKind::kSnoozed, "callback");
  Do(FinishCallbackCommand{ticket_, task, 1, FinishCallbackCommand::Kind::kComplete, "", "", {}});
  DropOldestBeyond(2);
  const Tasks backlog = Backlog(2);
  EXPECT_EQ(Take(3), (Tasks{task, backlog[1]}));
}

TEST_F(WorkflowPrecedenceTest, RetriedGraphIsNotDroppedFromAPausedQueue) {
  const TaskId graph = Enqueue(kChain);
  End(Next(), OutcomeKind::kRejected);
  Do(QueueCommand{ticket_, QueueVerb::kPause, "a", {}});
  ASSERT_EQ(Do(RetryTaskCommand{ticket_, graph}).status, absl::OkStatus());
  DropOldestBeyond(2);
  const Tasks backlog = Backlog(2, kChain);
  EXPECT_EQ(StateOf(graph), State::kAvailable);
  EXPECT_EQ(StateOf(backlog[0]), State::kDead);
}

}  // namespace
}  // namespace penstock::broker::flowsim::precedence_test
