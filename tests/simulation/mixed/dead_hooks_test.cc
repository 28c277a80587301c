#include <set>
#include <string>
#include <vector>

#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class DeadHookTest : public SessionFixture {
 protected:
  using Causes = std::vector<std::string>;

  DeadHookTest() { Reconnect(/*dead_hook=*/true); }

  void Reconnect(bool dead_hook) {
    dead_hook_ = dead_hook;
    Connect(/*resume=*/true);
  }

  // The error types of the dead tasks that were sent since the last call.
  Causes Sent() {
    Causes causes;
    for (const DeadTask& dead : std::exchange(dead_tasks_, {})) causes.push_back(dead.error_type);
    return causes;
  }

  void Fail(TaskId task, OutcomeKind kind = OutcomeKind::kFailed) {
    SessionInput input = Outcome(task, kind);
    input.outcomes[0].error.type = "handler";
    Send(input);
  }

  // No worker has its label, so it expires after a second.
  const std::string expiring_ = "worker_labels { key: 'gpu' value: 'yes' } start_within { seconds: 1 } ";
  const std::string once_ = "retry_policy { max_attempts: 1 } ";
};

TEST_F(DeadHookTest, ReceivesAnExpiredTaskOnce) {
  const TaskId task = Enqueue(expiring_ + "payload: 'p'");
  Wait(5 * kSecond);
  ASSERT_EQ(dead_tasks_.size(), 1u);
  EXPECT_EQ(dead_tasks_[0].task.task, task);
  EXPECT_EQ(dead_tasks_[0].reason, DeadReason::kExpired);
  v1::TaskSpec spec;
  ASSERT_TRUE(spec.ParseFromString(std::string(dead_tasks_[0].task.spec)));
  EXPECT_EQ(spec.payload(), "p");
  EXPECT_EQ(Sent(), Causes{"expired"});
  Reconnect(/*dead_hook=*/true);
  EXPECT_EQ(Sent(), Causes{});
}

TEST_F(DeadHookTest, AFinalFailureIsSentOnlyIfItsWorkerHasNoHook) {
  Fail(Enqueue(once_));
  Fail(Enqueue(), OutcomeKind::kRejected);
  EXPECT_EQ(Sent(), Causes{});
  Reconnect(/*dead_hook=*/false);
  Fail(Enqueue(once_));
  EXPECT_EQ(Sent(), Causes{});
  Reconnect(/*dead_hook=*/true);
  EXPECT_EQ(Sent(), Causes{"handler"});
}

TEST_F(DeadHookTest, ReceivesTheDeathsThatAWorkerCannotPredict) {
  Fail(Enqueue("life_timeout { nanos: 500000000 }"));
  EXPECT_EQ(Sent(), Causes{"timed out"});

  Start(Enqueue(once_ + "run_timeout { seconds: 1 }"));
  Wait(45 * kSecond);
  EXPECT_EQ(Sent(), Causes{"timeout"});

  const TaskId interrupted = Enqueue(once_);
  Start(interrupted);
  SessionInput shutdown = Outcome(interrupted, OutcomeKind::kReleased);
  shutdown.draining = true;
  Send(shutdown);
  EXPECT_EQ(Sent(), Causes{"interrupted"});
}

TEST_F(DeadHookTest, ReceivesATaskWhoseAttemptsWereLoweredWhileItRan) {
  const TaskId task = Enqueue();
  QueueCommand update{{}, QueueVerb::kUpdate, "q", {}};
  update.settings.retry_policy = RetryPolicy{.max_attempts = 1};
  Do(update);
  Fail(task);
  EXPECT_EQ(Sent(), Causes{"handler"});
}

TEST_F(DeadHookTest, TheNextWorkerReceivesATaskThatLostItsWorker) {
  Start(Enqueue(once_));
  driver_.Crash();
  Wait(kMinute);
  Connect(/*resume=*/false);
  EXPECT_EQ(Sent(), Causes{"worker lost"});
}

TEST_F(DeadHookTest, ReceivesADeadLetteredTaskUnderItsSourceQueue) {
  Do(QueueCommand{{}, QueueVerb::kCreate, "failed", {}});
  QueueCommand create{{}, QueueVerb::kCreate, "q", {}};
  create.settings.dead_letter_queue = "failed";
  Do(create);
  Fail(Enqueue(once_));
  Start(Enqueue(once_ + "run_timeout { seconds: 1 }"));
  Wait(45 * kSecond);
  ASSERT_EQ(dead_tasks_.size(), 1u);
  EXPECT_EQ(dead_tasks_[0].queue, "q");
  EXPECT_EQ(Sent(), Causes{"timeout"});
}

TEST_F(DeadHookTest, ReceivesTasksOfAQueueThatRetainsNone) {
  QueueCommand create{{}, QueueVerb::kCreate, "q", {}};
  create.settings.dead_retention = 0;
  Do(create);
  Enqueue(expiring_);
  Wait(5 * kSecond);
  EXPECT_EQ(Sent(), Causes{"expired"});
}

TEST_F(DeadHookTest, SkipsOtherTypesAndOldDeletedOrRedrivenTasks) {
  Reconnect(/*dead_hook=*/false);
  Enqueue(expiring_);
  Wait(5 * kSecond);
  Advance(10 * kMinute);
  Enqueue(expiring_ + "type: 'other'");
  const TaskId deleted = Enqueue(expiring_);
  const TaskId redriven = Enqueue(expiring_);
  const TaskId kept = Enqueue(expiring_);
  Wait(5 * kSecond);
  Do(DeleteTaskCommand{{}, deleted});
  Do(RetryTaskCommand{{}, redriven});
  Reconnect(/*dead_hook=*/true);
  ASSERT_EQ(dead_tasks_.size(), 1u);
  EXPECT_EQ(dead_tasks_[0].task.task, kept);
}

TEST_F(DeadHookTest, ABurstArrivesInBatches) {
  driver_.set_check_every(0);
  Reconnect(/*dead_hook=*/false);
  for (int i = 0; i < 250; ++i) Enqueue(expiring_);
  Wait(5 * kSecond);
  Reconnect(/*dead_hook=*/true);
  EXPECT_EQ(dead_tasks_.size(), 100u);
  Wait(2 * kSecond);
  std::set<TaskId> tasks;
  for (const DeadTask& dead : dead_tasks_) EXPECT_TRUE(tasks.insert(dead.task.task).second);
  EXPECT_EQ(tasks.size(), 250u);
}

}  // namespace
}  // namespace penstock::broker::mixed
