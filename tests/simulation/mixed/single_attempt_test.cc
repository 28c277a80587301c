#include <optional>

#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

// Of three delivered tasks, only the first must not run again.
class SingleAttemptTest : public SessionFixture {
 protected:
  SingleAttemptTest() {
    SessionInput input;
    for (const TaskId task : {started_, retriable_}) input.starts.push_back({task, tokens_.at(task)});
    Send(input);
  }

  void ReleaseAll(std::optional<bool> interrupted, bool draining) {
    for (const TaskId task : {started_, prefetched_, retriable_}) {
      SessionInput input = Outcome(task, OutcomeKind::kReleased);
      input.outcomes[0].interrupted = interrupted;
      input.draining = draining;
      Send(input);
    }
  }

  void ExpectOnlyStartedIsDead() {
    EXPECT_EQ(Get(started_).record.dead_reason(), v1::DEAD_REASON_ATTEMPTS_USED_UP);
    EXPECT_EQ(GetQueue().counters.dead, 1u);
  }

  const TaskId started_ = Enqueue("retry_policy { max_attempts: 1 } unique_key { key: 'u' }");
  const TaskId prefetched_ = Enqueue("retry_policy { max_attempts: 1 }");
  const TaskId retriable_ = Enqueue("retry_policy { max_attempts: 2 }");
};

TEST_F(SingleAttemptTest, Interrupted) {
  ReleaseAll(/*interrupted=*/true, /*draining=*/false);
  ExpectOnlyStartedIsDead();
  EXPECT_EQ(Get(started_).attempts.at(0).error_type(), "interrupted");
}

TEST_F(SingleAttemptTest, ReleasedByAnOlderLibraryThatDrains) {
  ReleaseAll(std::nullopt, /*draining=*/true);
  ExpectOnlyStartedIsDead();
}

TEST_F(SingleAttemptTest, HandlerMayAskForAnotherRun) {
  SessionInput older = Outcome(prefetched_, OutcomeKind::kReleased);
  older.outcomes[0].run_duration = kMilli;
  Send(older);
  ReleaseAll(/*interrupted=*/false, /*draining=*/true);
  EXPECT_EQ(GetQueue().counters.available, 3u);
}

TEST_F(SingleAttemptTest, CancelledWithoutARequest) {
  for (const TaskId task : {started_, retriable_}) Send(Outcome(task, OutcomeKind::kCancelled));
  ExpectOnlyStartedIsDead();
}

TEST_F(SingleAttemptTest, Goodbye) {
  SessionInput input;
  input.goodbye = true;
  Send(input);
  ExpectOnlyStartedIsDead();
}

TEST_F(SingleAttemptTest, OmittedByAResumedSession) {
  Restart();
  ExpectOnlyStartedIsDead();
}

TEST_F(SingleAttemptTest, Repair) {
  Repair();
  ExpectOnlyStartedIsDead();
}

}  // namespace
}  // namespace penstock::broker::mixed
