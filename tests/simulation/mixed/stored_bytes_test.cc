#include <string>
#include <string_view>

#include "broker/storage/envelope.h"
#include "broker/storage/keys.h"
#include "common/status_details.h"
#include "gmock/gmock.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class StoredBytesTest : public SessionFixture {
 protected:
  StoredBytesTest() : SessionFixture(OneItemPerStep()) {}

  static CoreOptions OneItemPerStep() {
    CoreOptions options;
    options.block_bytes = 1;
    return options;
  }

  // Unlike Repair, it does not let the backfill finish.
  void RestartUncounted() {
    struct Silent : broker::RebuildListener {
      void OnSaved(const SavedTask& /*task*/) override {}
      void OnLost(const LostTask& task) override { ADD_FAILURE() << task.why; }
    } listener;
    MemoryStore repaired;
    ASSERT_TRUE(RebuildStore(driver_.options(), driver_.store(), driver_.now().wall, &repaired, &listener).ok());
    driver_.RestartFrom(repaired);
  }

  bool IsCounting() {
    const Effects effects = driver_.Step(Command(QueueCommand{{}, QueueVerb::kGet, "q", {}}));
    return std::get<QueueReply>(effects.replies.at(0).value).queue.stored_bytes_incomplete;
  }
};

TEST_F(StoredBytesTest, TasksChangeAndTheBrokerCrashesDuringTheBackfill) {
  constexpr size_t kRounds = 12;
  Tasks tasks;
  for (size_t i = 0; i < kRounds; ++i) {
    tasks.push_back(Enqueue("type: 'unhandled'"));
    Complete(tasks.emplace_back(Enqueue()));
    Send(Outcome(tasks.emplace_back(Enqueue()), OutcomeKind::kRejected));
    Advance(kMinute);
  }
  RestartUncounted();
  ASSERT_TRUE(IsCounting());
  // The stride alternates between tasks that the backfill has and has not reached.
  for (size_t i = 0; i < tasks.size(); ++i) {
    driver_.Step(erasure::EraseCommand{{}, tasks[i * 17 % tasks.size()]});
    if (i % 10 == 0) driver_.Crash();
  }
  Advance(kSecond);
  EXPECT_FALSE(IsCounting());
  EXPECT_EQ(GetQueue().stored_bytes, 0U);
}

TEST_F(StoredBytesTest, TheAuditFindsAnUncountedChange) {
  Complete(Enqueue());
  const Keys keys(0);
  CommitBatch batch;
  const std::string key = keys.BucketBytes(BucketOf(driver_.now().wall + kHour), GetQueue().id);
  batch.Put(Family::kIndex, key, SealValue(key, "\x02"));
  ASSERT_TRUE(driver_.store().Commit(batch, /*sync=*/true).ok());
  EXPECT_THAT(driver_.Recount(), ::testing::HasSubstr("stored bytes but has"));
  EXPECT_THAT(driver_.Recount(), ::testing::HasSubstr("are off by 1"));
  Repair();
  EXPECT_EQ(driver_.Recount(), "");
}

TEST_F(StoredBytesTest, ARepairWithoutTheLatestCommitsCountsTasksWhoseBlocksAreGone) {
  for (const OutcomeKind outcome : {OutcomeKind::kCompleted, OutcomeKind::kCancelled}) {
    const TaskId task = Enqueue();
    if (outcome == OutcomeKind::kCancelled) Do(CancelTaskCommand{{}, task, ""});
    Send(Outcome(task, outcome));
    Advance(kMinute);
    const uint64_t stored = GetQueue().stored_bytes;
    CommitBatch damage;
    damage.Delete(Family::kMeta, Keys(0).CheckpointInUse());
    const auto lose = [&](std::string_view key, std::string_view) {
      damage.Delete(Family::kDeltas, key);
      return true;
    };
    ASSERT_TRUE(driver_.store().Scan(Family::kDeltas, "", "", lose).ok());
    ASSERT_TRUE(driver_.store().Commit(damage, /*sync=*/true).ok());
    Repair();
    Advance(kSecond);
    EXPECT_EQ(GetQueue().stored_bytes, stored);
    EXPECT_GT(Enqueue("type: 'unhandled' queue: 'other'"), task);
  }
}

TEST_F(StoredBytesTest, ARejectionIsRetryableUnlessTheCallCanNeverFit) {
  QueueCommand create{{}, QueueVerb::kCreate, "small", {}};
  create.settings.max_stored_bytes = 1'000;
  Do(create);
  const auto enqueue = [&](size_t bytes) {
    return Apply(MakeEnqueue("queue: 'small' payload: '" + std::string(bytes, 'x') + "'")).replies.at(0).status;
  };
  EXPECT_TRUE(enqueue(600).ok());
  EXPECT_TRUE(RetryAfterOf(enqueue(600)).has_value());
  const absl::Status too_large = enqueue(1'000);
  EXPECT_EQ(LimitOf(too_large), "max_stored_bytes");
  EXPECT_FALSE(RetryAfterOf(too_large).has_value());
}

}  // namespace
}  // namespace penstock::broker::mixed
