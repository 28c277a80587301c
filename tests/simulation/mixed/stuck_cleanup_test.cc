// Cleanup steps wait for the stuck handlers of their workflow.

#include <memory>
#include <string>
#include <vector>

#include "broker/api/workflows/commands.h"
#include "fmt/format.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class StuckCleanupTest : public SessionFixture {
 protected:
  TaskId OnlyDelivery() {
    const Tasks tasks = Delivered();
    EXPECT_EQ(tasks.size(), 1u);
    return tasks.at(0);
  }

  void Step(TaskId task, const std::string& action) {
    auto request = FromText<v1::ApplyStepRequest>(action + " origin {}");
    request.set_task_id(task.ToString());
    request.set_fencing_token(tokens_.at(task).value());
    Do(workflows::ToCommand(request, ApiLimits(), driver_.now().wall).value());
  }

  TaskId StartHandlerWithRefund(const std::string& options = "") {
    Enqueue(options);
    const TaskId task = OnlyDelivery();
    Step(task, "name: 'refund' deferred { queue: 'q' type: 't' }");
    return task;
  }

  void ListAsStuck(const Tasks& tasks, SessionInput input = {}) {
    input.stuck_changed = true;
    input.stuck_tasks = tasks;
    Send(input);
  }

  void ExpectCleanupAfterReturn(TaskId workflow, TaskId stuck) {
    Wait(3 * kSecond);
    Restart({}, {stuck});
    Wait(3 * kSecond);
    EXPECT_EQ(Delivered(), Tasks{});
    ExpectWaitsFor(workflow, WaitReason::Code::kStuckHandler, stuck);
    ListAsStuck({});
    Wait(2 * kSecond);
    Complete(OnlyDelivery());
    EXPECT_EQ(Get(workflow).state, State::kDead);
  }

  TaskId StartGraph(const std::string& charge, const std::string& when) {
    return Enqueue(
        fmt::format("workflow {{ name: 'order' steps {{ name: 'charge' task {{ {} }} }}"
                    " steps {{ name: 'refund' depends_on: 'charge' when: {} task {{ type: 't' }} }} }}",
                    charge, when));
  }
};

TEST_F(StuckCleanupTest, ADeferredTaskWaitsForItsHandler) {
  const TaskId task = StartHandlerWithRefund("retry_policy { max_attempts: 1 }");
  ListAsStuck({task}, Outcome(task, OutcomeKind::kFailed));
  ExpectCleanupAfterReturn(task, task);
}

TEST_F(StuckCleanupTest, ADeferredTaskWaitsForAStepThatGotStuckBeforeTheOutcome) {
  const TaskId task = StartHandlerWithRefund();
  ListAsStuck({task});
  Send(Outcome(task, OutcomeKind::kRejected));
  ExpectCleanupAfterReturn(task, task);
}

TEST_F(StuckCleanupTest, AStepThatReturnsDuringTheAttemptDelaysNothing) {
  const TaskId task = StartHandlerWithRefund();
  ListAsStuck({task});
  ListAsStuck({});
  EXPECT_FALSE(std::get<TaskReply>(Do(GetTaskCommand{{}, task}).value).snapshot.stuck);
  Send(Outcome(task, OutcomeKind::kRejected));
  EXPECT_NE(OnlyDelivery(), task);
}

TEST_F(StuckCleanupTest, ADeferredTaskWaitsForAChildThatOutlastsTheLifeTimeout) {
  const TaskId task = StartHandlerWithRefund("life_timeout { seconds: 60 }");
  Step(task, "name: 'charge' call { queue: 'q' type: 't' }");
  const TaskId child = OnlyDelivery();
  SessionInput suspension = Outcome(task, OutcomeKind::kSnoozed);
  suspension.outcomes[0].steps = std::make_shared<const std::vector<std::string>>(1, "charge");
  Send(suspension);
  Wait(62 * kSecond);
  ListAsStuck({child}, Outcome(child, OutcomeKind::kFailed));
  ExpectCleanupAfterReturn(task, child);
}

TEST_F(StuckCleanupTest, FailureAndAlwaysStepsWaitForAnyDescendant) {
  for (const char* when : {"WHEN_FAILURE", "WHEN_ALWAYS"}) {
    for (const char* charge : {"type: 't'", "workflow { name: 'pay' steps { name: 'inner' task { type: 't' } } }"}) {
      const TaskId graph = StartGraph(charge, when);
      const TaskId child = OnlyDelivery();
      ListAsStuck({child}, Outcome(child, OutcomeKind::kRejected));
      ExpectCleanupAfterReturn(graph, child);
    }
  }
}

TEST_F(StuckCleanupTest, AStuckHandlerOfAnotherWorkflowDelaysNothing) {
  StartGraph("type: 't'", "WHEN_FAILURE");
  const TaskId healthy = OnlyDelivery();
  StartGraph("type: 't'", "WHEN_FAILURE");
  const TaskId stuck = OnlyDelivery();
  ListAsStuck({stuck}, Outcome(stuck, OutcomeKind::kRejected));
  Send(Outcome(healthy, OutcomeKind::kRejected));
  EXPECT_EQ(Delivered().size(), 1u);
}

}  // namespace
}  // namespace penstock::broker::mixed
