// Each transition that changes a stop, a pin or a held poll. remove_hooks.py relies on these cases.

#include <algorithm>
#include <memory>
#include <string>

#include "broker/model/precedence.h"
#include "broker/storage/keys.h"
#include "fmt/format.h"
#include "penstock/v1/workflow_service.pb.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

// Adds a worker of the release "v1" for the type "flow".
class DeployHookTest : public SessionFixture {
 protected:
  DeployHookTest() { Deploy("v1"); }

  // Replaces the worker's release. REQUIRES: it runs no task.
  void Deploy(const std::string& release) {
    OpenSessionCommand open;
    open.resume = !worker_.empty();
    open.stream = worker_ = driver_.NewTicket();
    open.session_id = "deployed";
    open.queues = {"q"};
    open.types = {{"flow", 0}};
    open.concurrency = 10;
    open.lease = 12 * kHour;
    open.durable_steps = true;
    open.release = release;
    Apply(open);
    SessionInput input;
    input.stream = worker_;
    input.credit = 100;
    Apply(input);
  }

  ApplyStepCommand StepCommand(TaskId task, const std::string& text) {
    return {driver_.NewTicket(), task, tokens_.at(task),
            std::make_shared<v1::ApplyStepRequest>(FromText<v1::ApplyStepRequest>("origin {} " + text))};
  }

  // Returns a running task with a step that sleeps for 0.9 s.
  TaskId Begin(const std::string& options = "") {
    const TaskId task = Enqueue("type: 'flow' " + options);
    EXPECT_EQ(Delivered(), Tasks{task});
    Do(StepCommand(task, "name: 'nap' sleep { nanos: 900000000 }"));
    return task;
  }

  Effects End(TaskId task, OutcomeKind kind, flows::StopReason stop = flows::StopReason::kNone) {
    SessionInput input = Outcome(task, kind);
    input.stream = worker_;
    input.outcomes[0].stop = stop;
    return Apply(input);
  }

  TaskId BeginAndStop(const std::string& options = "") {
    const TaskId task = Begin(options);
    End(task, OutcomeKind::kRejected, flows::StopReason::kInvalidStep);
    EXPECT_EQ(Get(task).state, State::kBlocked);
    EXPECT_EQ(Counts(), "stopped=1 v1=1");
    return task;
  }

  void Retry(TaskId task) { Do(RetryWorkflowCommand{{}, task, ""}); }

  std::string Counts() {
    const QueueView queue = GetQueue();
    std::string text = fmt::format("stopped={}", queue.counters.stopped);
    for (const ReleaseView& view : queue.releases) text += fmt::format(" {}={}", view.release, view.tasks);
    return text;
  }

  int CountTypeRecords() {
    const Keys keys(driver_.options().partition);
    int count = 0;
    const auto add = [&](std::string_view, std::string_view) { return ++count > 0; };
    EXPECT_EQ(driver_.store().Scan(Family::kMeta, keys.First('t'), keys.Past('t'), add), absl::OkStatus());
    return count;
  }

  Ticket HoldPoll(TaskId task) {
    const ApplyStepCommand poll = StepCommand(task, "poll { hold: true waits: 'nap' }");
    EXPECT_TRUE(Apply(poll).replies.empty());
    return poll.ticket;
  }

  static bool RepliesTo(const Effects& effects, Ticket ticket) {
    return std::any_of(effects.replies.begin(), effects.replies.end(),
                       [ticket](const Reply& reply) { return reply.ticket == ticket; });
  }

  Ticket worker_;
};

TEST_F(DeployHookTest, ProgressEndsAStopAndACompletionEndsAPin) {
  const TaskId task = BeginAndStop();
  Retry(task);
  Do(StepCommand(task, "name: 'next' run {}"));
  EXPECT_EQ(Counts(), "stopped=0 v1=1");
  End(task, OutcomeKind::kCompleted);
  EXPECT_EQ(Counts(), "stopped=0");
}

TEST_F(DeployHookTest, AFailedReplayEndsAStop) {
  const TaskId task = BeginAndStop();
  Retry(task);
  End(task, OutcomeKind::kFailed);
  EXPECT_EQ(Counts(), "stopped=0 v1=1");
}

TEST_F(DeployHookTest, AnUnstartedReplayEndsAStopOnlyAtTheLifeTimeout) {
  const TaskId task = BeginAndStop("life_timeout { seconds: 5 }");
  Retry(task);
  End(task, OutcomeKind::kReleased);
  EXPECT_EQ(Counts(), "stopped=1 v1=1");
  Wait(6 * kSecond);
  End(task, OutcomeKind::kReleased);
  EXPECT_EQ(Get(task).state, State::kDead);
  EXPECT_EQ(Counts(), "stopped=0");
}

TEST_F(DeployHookTest, ACancellationEndsAStopAndAPin) {
  Do(CancelTaskCommand{{}, BeginAndStop(), ""});
  EXPECT_EQ(Counts(), "stopped=0");
}

TEST_F(DeployHookTest, APurgeEndsAStopAndAPin) {
  BeginAndStop();
  Do(QueueCommand{{}, QueueVerb::kPurge, "q", {}});
  Wait(5 * kSecond);
  EXPECT_EQ(Counts(), "stopped=0");
}

TEST_F(DeployHookTest, AMoveChangesBothCounts) {
  Do(SetReleaseCommand{{}, BeginAndStop(), "v2"});
  EXPECT_EQ(Counts(), "stopped=1 v2=1");
}

TEST_F(DeployHookTest, DeploysReuseTheTypesOfFinishedReleases) {
  const TaskId kept = BeginAndStop();
  const auto run_release = [this](int number) {
    Deploy(fmt::format("r{}", number));
    const TaskId task = Begin();
    End(task, OutcomeKind::kReleased);
    EXPECT_EQ(Delivered(), Tasks{task});
    End(task, OutcomeKind::kCompleted);
  };
  run_release(0);
  const int types = CountTypeRecords();
  for (int number = 1; number < 5; ++number) run_release(number);
  EXPECT_EQ(CountTypeRecords(), types);
  Retry(kept);
  EXPECT_EQ(Delivered(), Tasks{});
  Deploy("v1");
  EXPECT_EQ(Delivered(), Tasks{kept});
}

TEST_F(DeployHookTest, ADeadWorkflowKeepsItsReleaseAfterItsTypeWasReused) {
  const TaskId task = Begin();
  End(task, OutcomeKind::kRejected);
  EXPECT_EQ(Counts(), "stopped=0");
  Deploy("v2");
  Retry(task);
  EXPECT_EQ(Counts(), "stopped=0 v1=1");
  EXPECT_EQ(Delivered(), Tasks{});
  Deploy("v1");
  EXPECT_EQ(Delivered(), Tasks{task});
}

TEST_F(DeployHookTest, ARepairRestoresAReusedTypeForBothReleases) {
  const TaskId dead = Begin();
  End(dead, OutcomeKind::kRejected);
  Deploy("v2");
  const TaskId task = Begin();
  const TypeId type = RegisteredType(TypeId(Get(task).record.type_id()));
  ASSERT_EQ(type, RegisteredType(TypeId(Get(dead).record.type_id())));
  CommitBatch loss;
  loss.Delete(Family::kMeta, Keys(driver_.options().partition).Type(type));
  ASSERT_EQ(driver_.store().Commit(loss, false), absl::OkStatus());
  Repair();
  worker_ = {};
  Deploy("v2");
  EXPECT_EQ(Delivered(), Tasks{task});
}

TEST_F(DeployHookTest, TheEndOfTheLeaseEndsAHeldPoll) {
  const TaskId task = Begin();
  const Ticket poll = HoldPoll(task);
  EXPECT_TRUE(RepliesTo(End(task, OutcomeKind::kFailed), poll));
}

TEST_F(DeployHookTest, ACancellationEndsAHeldPoll) {
  const TaskId task = Begin();
  const Ticket poll = HoldPoll(task);
  EXPECT_TRUE(RepliesTo(Apply(CancelTaskCommand{{}, task, ""}), poll));
}

}  // namespace
}  // namespace penstock::broker::mixed
