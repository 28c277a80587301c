// With dead_key_policy "block", a dead-lettered task blocks its FIFO key like a dead one.

#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class BlockedKeyTest : public SessionFixture {
 protected:
  BlockedKeyTest() {
    QueueSettingsChange settings;
    settings.dead_letter_queue = "failed";
    settings.dead_blocks_key = true;
    Do(QueueCommand{{}, QueueVerb::kCreate, "failed", {}});
    Do(QueueCommand{{}, QueueVerb::kCreate, "q", settings});
    deposit_ = Enqueue("key: 'account' retry_policy { max_attempts: 1 }");
    withdrawal_ = Enqueue("key: 'account'");
    EXPECT_EQ(Delivered(), Tasks{deposit_});
    Send(Outcome(deposit_, OutcomeKind::kFailed));
    EXPECT_EQ(Get(deposit_).queue, "failed");
    EXPECT_EQ(Delivered(), Tasks{});
  }

  TaskId deposit_;
  TaskId withdrawal_;
};

TEST_F(BlockedKeyTest, KeyStaysBlockedUntilItIsReleased) {
  Restart();
  Repair();
  EXPECT_EQ(Delivered(), Tasks{});
  const KeyView key = std::get<KeysReply>(Do(ListKeysCommand{{}, "q", {}}).value).keys.at(0);
  EXPECT_EQ(key.holder, deposit_);
  EXPECT_EQ(key.state, State::kDead);
  Do(ReleaseKeyCommand{{}, "q", "account"});
  EXPECT_EQ(Delivered(), Tasks{withdrawal_});
}

TEST_F(BlockedKeyTest, RedrivenTaskRunsFirst) {
  Do(MoveTaskCommand{{}, deposit_, "failed", ""});
  const Tasks redriven = Delivered();
  ASSERT_EQ(redriven.size(), 1u);
  EXPECT_NE(redriven[0], withdrawal_);
  Complete(redriven[0]);
  EXPECT_EQ(Delivered(), Tasks{withdrawal_});
}

TEST_F(BlockedKeyTest, RedrivenTaskKeepsItsPlaceInABatch) {
  QueueSettingsChange settings;
  settings.dead_letter_queue = "failed";
  settings.dead_blocks_key = true;
  Do(QueueCommand{{}, QueueVerb::kCreate, "batch", settings});
  const TaskId first = Enqueue("queue: 'batch' key: 'k' retry_policy { max_attempts: 1 }");
  const TaskId second = Enqueue("queue: 'batch' key: 'k'");
  pull::PollCommand poll;
  poll.poller.queues = {"batch"};
  poll.poller.sqs = true;
  poll.max_tasks = 2;
  poll.duration = kSecond;
  ASSERT_EQ(std::get<pull::PollReply>(Do(poll).value).tasks.size(), 2u);
  Advance(kSecond);
  ASSERT_EQ(Get(first).queue, "failed");
  Do(MoveTaskCommand{{}, first, "failed", ""});
  EXPECT_NE(std::get<pull::PollReply>(Do(poll).value).tasks.at(0).delivery.task, second);
}

TEST_F(BlockedKeyTest, TaskThatAnUpdateReturnsRunsFirst) {
  const EnqueueCommand back = MakeEnqueue("key: 'account'");
  Do(UpdateTaskCommand{{}, deposit_, Get(deposit_).record.revision(), back.tasks.at(0), true, back.keepalive});
  EXPECT_EQ(Delivered(), Tasks{deposit_});
  Complete(deposit_);
  EXPECT_EQ(Delivered(), Tasks{withdrawal_});
}

TEST_F(BlockedKeyTest, DeletionReleasesTheKey) {
  Do(DeleteTaskCommand{{}, deposit_});
  EXPECT_EQ(Delivered(), Tasks{withdrawal_});
}

TEST_F(BlockedKeyTest, CancellationReleasesTheKey) {
  Do(CancelTaskCommand{{}, deposit_, ""});
  EXPECT_EQ(Delivered(), Tasks{withdrawal_});
}

TEST_F(BlockedKeyTest, PurgeOfTheDeadLetterQueueReleasesTheKey) {
  Do(QueueCommand{{}, QueueVerb::kPurge, "failed", {}});
  Advance(kMinute);
  EXPECT_EQ(Delivered(), Tasks{withdrawal_});
}

}  // namespace
}  // namespace penstock::broker::mixed
