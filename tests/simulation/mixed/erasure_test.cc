#include <string>
#include <vector>

#include "broker/core/erasure/backlog.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class ErasureTest : public SessionFixture {
 protected:
  ErasureTest() : SessionFixture(OneTaskPerStep()) {}

  static CoreOptions OneTaskPerStep() {
    CoreOptions options;
    options.workflow_budget = 16;
    options.id_salt = 1;
    return options;
  }

  // A root, a child workflow that is not retained, and four grandchildren.
  TaskId CompleteFamily() {
    const TaskId root = Enqueue(R"(payload: "[1,2,3,4]" result_retention { seconds: 864000 } workflow { name: "w"
        steps { name: "n" input: "$input" task { result_retention {} workflow { name: "v"
          steps { name: "a" for_each: "$input" task { type: "t" result_retention { seconds: 864000 } } } } } } })");
    for (const TaskId task : Delivered()) Complete(task);
    EXPECT_EQ(Get(root).state, State::kCompleted);
    return root;
  }

  // Stops at the first commit that deletes something.
  void DeleteRootOf(TaskId family) {
    driver_.Step(erasure::EraseCommand{{}, family});
    for (int steps = 0; steps < 100 && Backlog().tasks == 0; ++steps) driver_.Advance(0, 1);
  }

  size_t CountTasks() { return TakeCensus(driver_.options(), driver_.store()).value().tasks.size(); }
  erasure::Backlog Backlog() { return erasure::ReadBacklog(driver_.store(), Keys(0)).value(); }

  bool HasIndexKeys(char kind) {
    bool found = false;
    const auto visit = [&](auto, auto) { return found = true; };
    EXPECT_TRUE(driver_.store().Scan(Family::kIndex, Keys(0).First(kind), Keys(0).Past(kind), visit).ok());
    return found;
  }
};

TEST_F(ErasureTest, ContinuesAfterACrashInEveryStep) {
  for (int steps = 0; steps < 7; ++steps) {
    DeleteRootOf(CompleteFamily());
    EXPECT_EQ(CountTasks(), 4u);
    EXPECT_EQ(Backlog().tasks, 1u);
    driver_.Advance(0, steps);
    Restart();
    EXPECT_EQ(CountTasks(), 0u) << steps;
    EXPECT_FALSE(HasIndexKeys('L') || HasIndexKeys('Z')) << steps;
  }
}

TEST_F(ErasureTest, ContinuesAfterARepair) {
  DeleteRootOf(CompleteFamily());
  Repair();
  EXPECT_EQ(CountTasks(), 0u);
}

TEST_F(ErasureTest, ARepairDoesNotTreatALostQueueAsDeleted) {
  const TaskId task = Enqueue();
  Complete(task);
  CommitBatch loss;
  loss.Delete(Family::kMeta, Keys(0).Queue(GetQueue().id));
  ASSERT_TRUE(driver_.store().Commit(loss, /*sync=*/true).ok());
  Repair();
  EXPECT_EQ(Get(task).queue, "recovered-1");
}

TEST_F(ErasureTest, RelationsLastAsLongAsAnAncestor) {
  const TaskId root = CompleteFamily();
  CompleteFamily();
  Advance(9 * kDay);
  Apply(erasure::EraseCommand{{}, root});
  EXPECT_EQ(CountTasks(), 5u);
  Advance(2 * kDay);
  EXPECT_FALSE(HasIndexKeys('L'));
}

TEST_F(ErasureTest, ReachesACompletionOfTheSameCommit) {
  for (const bool whole_queue : {false, true}) {
    const TaskId task = Enqueue();
    std::vector<Command> commands = {OnStream(Outcome(task, OutcomeKind::kCompleted)), erasure::EraseCommand{{}, task}};
    if (whole_queue) commands.back() = QueueCommand{{}, QueueVerb::kDelete, "q", {}};
    driver_.Step(std::move(commands));
    Advance(kMilli);
    EXPECT_EQ(CountTasks(), 0u);
  }
}

TEST_F(ErasureTest, AKeyMayHaveManyTasks) {
  driver_.set_check_every(100);
  for (int i = 0; i < 130; ++i) Do(CancelTaskCommand{{}, Enqueue(R"(type: "idle" unique_key { key: "k" })"), ""});
  Apply(erasure::EraseCommand{.ticket = {}, .queue = "q", .unique_key = "k"});
  EXPECT_EQ(CountTasks(), 0u);
}

TEST_F(ErasureTest, TheHistoryOfADeletedQueueGoesAfterACrashOrAnUpgrade) {
  for (const bool upgrade : {false, true}) {
    Complete(Enqueue(R"(cache { key: "k" ttl { seconds: 86400 } })"));
    driver_.Step(QueueCommand{{}, QueueVerb::kDelete, "q", {}});
    EXPECT_EQ(CountTasks(), 1u);
    EXPECT_EQ(Backlog().queues, 1u);
    CommitBatch older;
    if (upgrade) older.Delete(Family::kMeta, Keys(0).QueueSweep());
    ASSERT_TRUE(driver_.store().Commit(older, /*sync=*/true).ok());
    Restart();
    EXPECT_EQ(CountTasks() + Backlog().queues, 0u);
    EXPECT_FALSE(HasIndexKeys('C'));
  }
}

}  // namespace
}  // namespace penstock::broker::mixed
