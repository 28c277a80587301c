#include <memory>
#include <string>

#include "broker/model/throttle.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class StuckHandlerTest : public SessionFixture {
 protected:
  // Enqueues a task whose handler keeps running after its attempt has ended.
  TaskId GetStuck(const std::string& options, OutcomeKind kind) {
    const TaskId task = Enqueue(options);
    EXPECT_EQ(Delivered(), Tasks{task});
    ReportStuck({task}, Outcome(task, kind));
    return task;
  }

  void ReportStuck(const Tasks& tasks, SessionInput input = {}) {
    input.stuck_changed = true;
    input.stuck_tasks = tasks;
    Send(input);
  }

  void LimitConcurrency() {
    const auto change = std::make_shared<ThrottleChange>();
    change->max_running = 1;
    Do(ThrottleCommand{{}, ThrottleVerb::kCreate, "one", change});
  }

  void ExpectHeldUntilReturn(TaskId waiting, TaskId stuck) {
    Advance(11 * kHour);
    Restart({}, {stuck});
    ExpectWaitsFor(waiting, WaitReason::Code::kStuckHandler, stuck);
    EXPECT_TRUE(std::get<TaskReply>(Do(GetTaskCommand{{}, stuck}).value).snapshot.stuck);
    EXPECT_EQ(Delivered(), Tasks{});
    ReportStuck({});
    EXPECT_EQ(Delivered(), Tasks{waiting});
  }
};

TEST_F(StuckHandlerTest, HoldsItsRetry) {
  const TaskId task = GetStuck("", OutcomeKind::kFailed);
  ExpectHeldUntilReturn(task, task);
}

TEST_F(StuckHandlerTest, HoldsItsFifoKey) {
  const TaskId task = GetStuck("key: 'k'", OutcomeKind::kRejected);
  EXPECT_EQ(Get(task).state, State::kDead);
  ExpectHeldUntilReturn(Enqueue("key: 'k'"), task);
}

TEST_F(StuckHandlerTest, HoldsItsThrottleSlot) {
  LimitConcurrency();
  const TaskId task = GetStuck("", OutcomeKind::kCompleted);
  ExpectHeldUntilReturn(Enqueue(), task);
}

TEST_F(StuckHandlerTest, HoldsItsSuccessor) {
  const std::string unique = "unique_key { key: 'u' conflict: UNIQUE_CONFLICT_REPLACE }";
  const TaskId task = GetStuck(unique, OutcomeKind::kFailed);
  const TaskId successor = Enqueue(unique);
  ExpectWaitsFor(successor, WaitReason::Code::kStuckHandler, task);
  ReportStuck({});
  EXPECT_EQ(Delivered(), Tasks{successor});
}

TEST_F(StuckHandlerTest, ItsSuccessorRunsAfterARestart) {
  const std::string unique = "unique_key { key: 'u' conflict: UNIQUE_CONFLICT_REPLACE }";
  GetStuck(unique, OutcomeKind::kFailed);
  const TaskId successor = Enqueue(unique);
  Advance(kHour);
  EXPECT_EQ(Delivered(), Tasks{});
  Restart();
  Advance(30 * kSecond);
  EXPECT_EQ(Delivered(), Tasks{successor});
}

TEST_F(StuckHandlerTest, HoldEndsIfTheHandlerReturnedDuringADisconnect) {
  const TaskId task = GetStuck("", OutcomeKind::kFailed);
  Advance(kSecond);
  Restart();
  EXPECT_EQ(Delivered(), Tasks{task});
}

TEST_F(StuckHandlerTest, HoldEndsWithItsSessionOrQueue) {
  const TaskId task = GetStuck("", OutcomeKind::kFailed);
  LimitConcurrency();
  Advance(kSecond);
  SessionInput goodbye;
  goodbye.goodbye = true;
  Send(goodbye);
  Connect(/*resume=*/false);
  ASSERT_EQ(Delivered(), Tasks{task});

  ReportStuck({task}, Outcome(task, OutcomeKind::kCompleted));
  Do(QueueCommand{{}, QueueVerb::kDelete, "q", {}});
  const TaskId next = Enqueue();
  EXPECT_EQ(Delivered(), Tasks{next});
}

}  // namespace
}  // namespace penstock::broker::mixed
