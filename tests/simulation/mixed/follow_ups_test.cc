#include <memory>
#include <string>
#include <vector>

#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class FollowUpTest : public SessionFixture {
 protected:
  FollowUpTest() : SessionFixture(Options()) {}

  static CoreOptions Options() {
    CoreOptions options;
    options.max_queues = 2;
    options.max_lanes = 3;
    return options;
  }

  void CreateNextQueue(bool drop_oldest) {
    QueueSettingsChange limit;
    limit.max_waiting = 1;
    limit.drop_oldest = drop_oldest;
    Do(QueueCommand{{}, QueueVerb::kCreate, "next", limit});
  }

  std::vector<Refusal> CompleteWith(TaskId task, const std::string& follow_up) {
    const EnqueueCommand next = MakeEnqueue(follow_up);
    SessionInput input = Outcome(task, OutcomeKind::kCompleted);
    input.outcomes[0].enqueue = std::make_shared<std::vector<NewTask>>(next.tasks);
    return Send(input).session_messages.at(0).refusals;
  }
};

TEST_F(FollowUpTest, IgnoresBackpressure) {
  CreateNextQueue(/*drop_oldest=*/false);
  Do(QueueCommand{{}, QueueVerb::kDrain, "next", {}});
  const TaskId last = Enqueue();
  for (const TaskId task : {Enqueue(), Enqueue(), Enqueue(), Enqueue()}) {
    CompleteWith(task, "queue: 'next' key: '" + task.ToString() + "'");
  }
  CompleteWith(last, "workflow { name: 'g' steps { name: 's' task { queue: 'next' type: 't' } } }");
  EXPECT_EQ(GetQueue().counters.completed_total, 5u);
  EXPECT_EQ(GetQueue("next").counters.available, 5u);
  EXPECT_EQ(GetQueue("next").times.refused, 0u);
}

TEST_F(FollowUpTest, DropsTheOldestTaskOnlyIfThatMakesRoom) {
  CreateNextQueue(/*drop_oldest=*/true);
  const TaskId oldest = Enqueue("queue: 'next'");
  for (const TaskId task : {Enqueue(), Enqueue()}) CompleteWith(task, "queue: 'next' key: 'k'");
  EXPECT_EQ(Get(oldest).record.dead_reason(), v1::DEAD_REASON_DROPPED);
  EXPECT_EQ(GetQueue("next").counters.available, 2u);
}

TEST_F(FollowUpTest, PermanentRefusalDoesNotRepeatTheHandler) {
  CreateNextQueue(/*drop_oldest=*/false);
  const TaskId task = Enqueue();
  EXPECT_TRUE(CompleteWith(task, "queue: 'one-too-many'").at(0).permanent);
  EXPECT_EQ(Get(task).record.dead_reason(), v1::DEAD_REASON_REJECTED);
}

}  // namespace
}  // namespace penstock::broker::mixed
