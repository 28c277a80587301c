#include <string>
#include <vector>

#include "fmt/format.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class ConditionsTest : public SessionFixture {
 protected:
  // The task is due again after `delay`.
  void Fail(TaskId task, Span delay = kHour, OutcomeKind kind = OutcomeKind::kFailed) {
    SessionInput input = Outcome(task, kind);
    input.outcomes[0].error.message = "no route";
    input.outcomes[0].delay = delay;
    Send(input);
  }

  Tasks FailNew(int count, OutcomeKind kind = OutcomeKind::kFailed) {
    Tasks tasks;
    for (int i = 0; i < count; ++i) Fail(tasks.emplace_back(Enqueue()), 6 * kHour, kind);
    return tasks;
  }

  void CompleteNew(int count) {
    for (int i = 0; i < count; ++i) Complete(Enqueue());
  }

  std::string Failing() {
    std::string text;
    for (const conditions::Failing& one : GetQueue().conditions.failing) {
      text += fmt::format("{} {}/{} {}", one.type, one.failed, one.attempts, one.error_message);
    }
    return text;
  }
};

TEST_F(ConditionsTest, ThreeFailuresInARowAreReportedAfterTenSeconds) {
  FailNew(2);
  Advance(kMinute);
  EXPECT_EQ(Failing(), "");
  CompleteNew(1);
  FailNew(3);
  EXPECT_EQ(Failing(), "");
  Advance(10 * kSecond);
  EXPECT_EQ(Failing(), "t 3/3 no route");
}

TEST_F(ConditionsTest, FailuresOutlastLongBackoffsAndRestartsUntilASuccess) {
  FailNew(3);
  Advance(3 * kHour);
  Restart();
  EXPECT_EQ(Failing(), "t 3/3 no route");
  CompleteNew(1);
  EXPECT_EQ(Failing(), "");
  Restart();
  EXPECT_EQ(Failing(), "");
}

TEST_F(ConditionsTest, SnoozesAreNoFailures) {
  FailNew(15, OutcomeKind::kSnoozed);
  Advance(kMinute);
  EXPECT_EQ(Failing(), "");
}

TEST_F(ConditionsTest, AHighFailureRateIsReportedUntilSuccessesAreNoCoincidence) {
  for (int i = 0; i < 15; ++i) {
    FailNew(1);
    CompleteNew(1);
  }
  Advance(10 * kSecond);
  EXPECT_EQ(Failing(), "t 15/30 no route");
  CompleteNew(10);
  EXPECT_EQ(Failing(), "");
}

TEST_F(ConditionsTest, ALowFailureRateIsNotReported) {
  for (int i = 0; i < 12; ++i) {
    CompleteNew(4);
    FailNew(1);
  }
  Advance(kMinute);
  EXPECT_EQ(Failing(), "");
}

TEST_F(ConditionsTest, DeadTasksAgeOutButRetryingOnesDoNot) {
  const TaskId retrying = FailNew(1).at(0);
  FailNew(3, OutcomeKind::kRejected);
  Advance(59 * kMinute);
  EXPECT_EQ(Failing(), "t 4/4 no route");
  EXPECT_TRUE(GetQueue().conditions.has_recent_death);
  Advance(2 * kMinute);
  EXPECT_EQ(GetQueue().conditions.failing.at(0).task, retrying);
  EXPECT_FALSE(GetQueue().conditions.has_recent_death);
  Do(CancelTaskCommand{{}, retrying, ""});
  EXPECT_EQ(Failing(), "");
}

TEST_F(ConditionsTest, TheWholeQueueIsReportedIfMoreTypesFailThanAreTracked) {
  for (int i = 0; i < 40; ++i) more_types_.push_back(fmt::format("t{}", i));
  Restart();
  SessionInput more_credit;
  more_credit.credit = 100;
  Send(more_credit);
  for (int i = 0; i < 120; ++i) Fail(Enqueue(fmt::format("type: 't{}'", i / 3)));
  Advance(kMinute);
  const std::vector<conditions::Failing> failing = GetQueue().conditions.failing;
  ASSERT_EQ(failing.size(), 33);
  EXPECT_EQ(failing[0].type, "");
  EXPECT_EQ(failing[0].failed, 120);
}

TEST_F(ConditionsTest, APurgeEndsTheFinding) {
  FailNew(3);
  Advance(kMinute);
  ASSERT_NE(Failing(), "");
  Do(QueueCommand{{}, QueueVerb::kPurge, "q", {}});
  EXPECT_EQ(Failing(), "");
}

TEST_F(ConditionsTest, LongFirstRetriesAreNoFailure) {
  const Tasks tasks = {Enqueue(), Enqueue(), Enqueue()};
  for (const TaskId task : tasks) Fail(task, kSecond);
  Wait(20 * kSecond);
  ASSERT_EQ(GetQueue().counters.running, 3);
  EXPECT_EQ(Failing(), "");
  Fail(tasks[0], kSecond);
  Wait(2 * kSecond);
  EXPECT_EQ(Failing(), "t 4/4 no route");
}

}  // namespace
}  // namespace penstock::broker::mixed
