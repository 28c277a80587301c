// Neither a retry nor a redrive runs obsolete work.

#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class SupersededTest : public SessionFixture {
 protected:
  static constexpr char kKeep[] = "unique_key { key: 'u' }";
  static constexpr char kReplace[] = "unique_key { key: 'u' conflict: UNIQUE_CONFLICT_REPLACE }";

  TaskId Start(const std::string& options) {
    const TaskId task = Enqueue(options);
    EXPECT_EQ(Delivered(), Tasks{task});
    return task;
  }

  TaskId Kill(const std::string& options) {
    const TaskId task = Start(options);
    Send(Outcome(task, OutcomeKind::kRejected));
    return task;
  }

  void ExpectRefused(Command redrive, TaskId newer) {
    const absl::Status status = Apply(std::move(redrive)).replies.at(0).status;
    EXPECT_TRUE(absl::IsFailedPrecondition(status)) << status;
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr("superseded by task " + newer.ToString()));
  }

  DeadTasksReply RedriveAll() {
    return std::get<DeadTasksReply>(Do(DeadTasksCommand{{}, DeadVerb::kRedrive, "q", ""}).value);
  }
};

TEST_F(SupersededTest, ReplacementEndsTheRetriesOfTheOldPayload) {
  for (const std::string unique : {"conflict: UNIQUE_CONFLICT_REPLACE", "conflict: UNIQUE_CONFLICT_DEBOUNCE",
                                   "conflict: UNIQUE_CONFLICT_REPLACE scope: UNIQUE_SCOPE_WAITING"}) {
    for (const bool fails_first : {true, false}) {
      SCOPED_TRACE(unique + (fails_first ? ", after the failure" : ", before the failure"));
      const std::string options = "unique_key { key: 'u' " + unique + " }";
      const TaskId old = Start(options);
      if (fails_first) Send(Outcome(old, OutcomeKind::kFailed));
      const TaskId newer = Enqueue(options);
      if (!fails_first) Send(Outcome(old, OutcomeKind::kFailed));
      EXPECT_EQ(Delivered(), Tasks{newer});
      EXPECT_EQ(Get(old).state, State::kCancelled);
      EXPECT_THAT(Get(old).record.cancel_reason(), ::testing::HasSubstr(newer.ToString()));
      Complete(newer);
    }
  }
}

TEST_F(SupersededTest, ReplacementEndsASnooze) {
  const TaskId old = Start(kReplace);
  Send(Outcome(old, OutcomeKind::kSnoozed));
  const TaskId newer = Enqueue(kReplace);
  EXPECT_EQ(Delivered(), Tasks{newer});
  EXPECT_EQ(Get(old).state, State::kCancelled);
}

TEST_F(SupersededTest, StartedWorkflowKeepsItsRetries) {
  const std::string graph = std::string("workflow { name: 'g' steps { name: 's' task { type: 't' } } }") + kReplace;
  Enqueue(graph);
  const TaskId child = Delivered().at(0);
  Enqueue(graph);
  Send(Outcome(child, OutcomeKind::kFailed));
  Advance(kMinute);
  EXPECT_EQ(Delivered(), Tasks{child});
}

TEST_F(SupersededTest, TaskWhoseReplacementWasCancelledIsRetried) {
  const TaskId task = Start(kReplace);
  Do(CancelTaskCommand{{}, Enqueue(kReplace), ""});
  Send(Outcome(task, OutcomeKind::kFailed));
  Advance(kHour);
  EXPECT_EQ(Delivered(), Tasks{task});
}

TEST_F(SupersededTest, DeadTaskStaysSupersededAfterTheNewerTaskIsGone) {
  for (const std::string unique :
       {"", "conflict: UNIQUE_CONFLICT_DEBOUNCE", "scope: UNIQUE_SCOPE_WAITING", "window { seconds: 5 }"}) {
    SCOPED_TRACE(unique);
    const std::string options = "result_retention {} unique_key { key: 'u' " + unique + " }";
    const TaskId dead = Kill(options);
    Advance(10 * kMinute);
    const TaskId newer = Start(options);
    ExpectRefused(RetryTaskCommand{{}, dead}, newer);
    Complete(newer);
    Advance(10 * kMinute);
    Restart();
    ExpectRefused(RetryTaskCommand{{}, dead}, newer);
    const EnqueueCommand changed = MakeEnqueue(options);
    ExpectRefused(UpdateTaskCommand{{}, dead, 0, changed.tasks.at(0), true, changed.keepalive, /*redrive=*/true},
                  newer);
  }
}

TEST_F(SupersededTest, TaskThatDiesBeforeItsSuccessorRunsIsSuperseded) {
  const TaskId dead = Start(kReplace);
  const TaskId newer = Enqueue(kReplace);
  Send(Outcome(dead, OutcomeKind::kRejected));
  Complete(newer);
  ExpectRefused(RetryTaskCommand{{}, dead}, newer);
}

TEST_F(SupersededTest, RepairKeepsTrackOfADeadTasksKey) {
  const TaskId dead = Kill(kKeep);
  Repair();
  const TaskId newer = Start(std::string("result_retention {}") + kKeep);
  Complete(newer);
  ExpectRefused(RetryTaskCommand{{}, dead}, newer);
}

TEST_F(SupersededTest, TaskOfAnotherGroupOrTypeSupersedesNothing) {
  const TaskId dead = Kill(kKeep);
  Complete(Start(std::string("group: 'acme'") + kKeep));
  Enqueue(std::string("type: 'idle'") + kKeep);
  EXPECT_EQ(RedriveAll().changed, 1u);
  EXPECT_EQ(Delivered(), Tasks{dead});
}

TEST_F(SupersededTest, BulkRedriveSkipsAndCountsObsoleteTasks) {
  const TaskId superseded = Kill(kKeep);
  const TaskId latest = Kill(kKeep);
  const TaskId expired = Enqueue("type: 'idle' start_within { seconds: 5 }");
  Advance(10 * kMinute);
  const auto skipped = [&](TaskId task) {
    return std::get<RetryReply>(Do(RetryTaskCommand{{}, task, /*force=*/false, /*bulk=*/true}).value).skipped;
  };
  EXPECT_EQ(skipped(superseded), Obsolete::kSuperseded);
  EXPECT_EQ(skipped(expired), Obsolete::kExpired);

  const DeadTasksReply reply = RedriveAll();
  EXPECT_EQ(reply.changed, 1u);
  EXPECT_EQ(reply.superseded, 1u);
  EXPECT_EQ(reply.expired, 1u);
  EXPECT_EQ(Delivered(), Tasks{latest});

  Do(RetryTaskCommand{{}, expired});
  EXPECT_EQ(GetQueue().counters.available, 1u);
}

TEST_F(SupersededTest, DeadLetterIsSuperseded) {
  QueueSettingsChange route;
  route.dead_letter_queue = "failed";
  Do(QueueCommand{{}, QueueVerb::kCreate, "failed", {}});
  Do(QueueCommand{{}, QueueVerb::kCreate, "q", route});
  const TaskId letter = Start(std::string("retry_policy { max_attempts: 1 }") + kKeep);
  Send(Outcome(letter, OutcomeKind::kFailed));
  const TaskId newer = Start(std::string("result_retention {}") + kKeep);
  Complete(newer);

  EXPECT_EQ(std::get<MoveReply>(Do(MoveTaskCommand{{}, letter, "failed", ""}).value).skipped, Obsolete::kSuperseded);
  const EnqueueCommand back = MakeEnqueue("");
  ExpectRefused(UpdateTaskCommand{{}, letter, Get(letter).record.revision(), back.tasks.at(0), true, back.keepalive},
                newer);
  EXPECT_EQ(Delivered(), Tasks{});
}

TEST_F(SupersededTest, DeadLetterThatAnUpdateReturnsHoldsItsKeyAgain) {
  QueueSettingsChange route;
  route.dead_letter_queue = "failed";
  Do(QueueCommand{{}, QueueVerb::kCreate, "failed", {}});
  Do(QueueCommand{{}, QueueVerb::kCreate, "q", route});
  const TaskId letter = Start(std::string("retry_policy { max_attempts: 1 }") + kKeep);
  Send(Outcome(letter, OutcomeKind::kFailed));
  const EnqueueCommand back = MakeEnqueue(kKeep);
  Do(UpdateTaskCommand{{}, letter, Get(letter).record.revision(), back.tasks.at(0), true, back.keepalive});
  EXPECT_EQ(Enqueue(kKeep), letter);
}

}  // namespace
}  // namespace penstock::broker::mixed
