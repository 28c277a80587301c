#include <string>

#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class UniqueKeyTest : public SessionFixture {
 protected:
  static constexpr char kKeep[] = "unique_key { key: 'u' }";
  static constexpr char kReplace[] = "unique_key { key: 'u' conflict: UNIQUE_CONFLICT_REPLACE }";
  static constexpr char kWindow[] = "unique_key { key: 'u' conflict: UNIQUE_CONFLICT_REPLACE window { seconds: 5 } }";

  TaskId Replace(const std::string& options = "") { return Enqueue(options + kReplace); }

  TaskId StartHolder(const std::string& options = kKeep) {
    const TaskId holder = Enqueue(options);
    EXPECT_EQ(Delivered(), Tasks{holder});
    return holder;
  }

  void ReleaseWhilePaused(TaskId task) {
    Do(QueueCommand{{}, QueueVerb::kPause, "q", {}});
    Send(Outcome(task, OutcomeKind::kReleased));
  }

  void MoveAway(TaskId task) {
    const EnqueueCommand moved = MakeEnqueue(std::string("queue: 'other'") + kKeep);
    Do(UpdateTaskCommand{{}, task, 0, moved.tasks.at(0), true, moved.keepalive});
  }
};

TEST_F(UniqueKeyTest, OneSuccessorRunsTheNewestPayloadAfterTheHolder) {
  const TaskId holder = StartHolder();
  const TaskId successor = Replace("payload: 'running'");
  ASSERT_NE(successor, holder);
  Send(Outcome(holder, OutcomeKind::kReleased));
  EXPECT_EQ(Replace("payload: 'waiting'"), successor);
  EXPECT_EQ(Delivered(), Tasks{holder});
  Restart({holder});
  EXPECT_EQ(Replace("payload: 'newest'"), successor);
  EXPECT_EQ(Enqueue(kKeep), holder);
  Do(RetryTaskCommand{{}, successor});
  ExpectWaitsFor(successor, WaitReason::Code::kUniqueKeyHeld, holder);
  Complete(holder);
  EXPECT_EQ(Delivered(), Tasks{successor});
  EXPECT_EQ(Get(successor).spec.payload(), "newest");
  EXPECT_EQ(Enqueue(kKeep), successor);
}

TEST_F(UniqueKeyTest, DebouncedSuccessorKeepsItsDelay) {
  const TaskId holder = StartHolder();
  const TaskId successor = Replace();
  EXPECT_EQ(Enqueue("delay { seconds: 5 } unique_key { key: 'u' conflict: UNIQUE_CONFLICT_DEBOUNCE }"), successor);
  Send(Outcome(holder, OutcomeKind::kRejected));
  EXPECT_EQ(Delivered(), Tasks{});
  Advance(5 * kSecond);
  EXPECT_EQ(Delivered(), Tasks{successor});
}

TEST_F(UniqueKeyTest, GraphWaitsForABlockedHolder) {
  const std::string graph = "workflow { name: 'g' steps { name: 's' task { type: 't' } } }";
  const TaskId holder = Replace(graph);
  const TaskId child = Delivered().at(0);
  ExpectWaitsFor(Replace(graph), WaitReason::Code::kUniqueKeyHeld, holder);
  EXPECT_EQ(Delivered(), Tasks{});
  Complete(child);
  EXPECT_EQ(Delivered().size(), 1u);
}

TEST_F(UniqueKeyTest, SuccessorKeepsItsPlaceInTheFifoKeyOfTheHolder) {
  const TaskId holder = StartHolder(std::string("key: 'k'") + kKeep);
  const TaskId successor = Replace("key: 'k'");
  Enqueue("key: 'k'");
  Repair();
  Complete(holder);
  EXPECT_EQ(Delivered(), (Tasks{holder, successor}));
}

TEST_F(UniqueKeyTest, SuccessorOutlastsTheWindowAndNeedsNoneAfterTheHolder) {
  const TaskId holder = StartHolder(kWindow);
  const TaskId successor = Enqueue(kWindow);
  Advance(5 * kMinute);
  EXPECT_EQ(Enqueue(kWindow), successor);
  EXPECT_EQ(Delivered(), Tasks{});
  Complete(holder);
  Complete(successor);
  EXPECT_EQ(Enqueue(kKeep), successor);
  const TaskId third = Enqueue(kWindow);
  EXPECT_EQ(Delivered(), (Tasks{successor, third}));
}

TEST_F(UniqueKeyTest, RemovedSuccessorMakesRoomForAnother) {
  const TaskId holder = StartHolder();
  Do(CancelTaskCommand{{}, Replace(), ""});
  Do(DeleteTaskCommand{{}, Replace()});
  MoveAway(Replace());
  Replace();
  Do(QueueCommand{{}, QueueVerb::kPurge, "q", {}});
  const TaskId successor = Replace();
  EXPECT_EQ(Delivered(), Tasks{});
  Complete(holder);
  EXPECT_EQ(Delivered(), Tasks{successor});
  EXPECT_EQ(GetQueue("other").counters.available, 1u);
}

TEST_F(UniqueKeyTest, HolderThatIsMovedOrDeletedPassesItsKeyOn) {
  const TaskId first = StartHolder();
  const TaskId second = Replace();
  ReleaseWhilePaused(first);
  MoveAway(first);
  Do(QueueCommand{{}, QueueVerb::kResume, "q", {}});
  ASSERT_EQ(Delivered(), Tasks{second});
  const TaskId third = Replace();
  ReleaseWhilePaused(second);
  Do(DeleteTaskCommand{{}, second});
  Do(QueueCommand{{}, QueueVerb::kResume, "q", {}});
  EXPECT_EQ(Delivered(), Tasks{third});
}

TEST_F(UniqueKeyTest, SuccessorNeedsRoom) {
  StartHolder();
  QueueSettingsChange limit;
  limit.max_waiting = 1;
  Do(QueueCommand{{}, QueueVerb::kUpdate, "q", limit});
  Enqueue("type: 'unhandled'");
  EXPECT_TRUE(absl::IsResourceExhausted(Apply(MakeEnqueue(kReplace)).replies.at(0).status));
}

TEST_F(UniqueKeyTest, RedrivenTaskTakesItsKeyAgain) {
  const TaskId task = StartHolder();
  Send(Outcome(task, OutcomeKind::kRejected));
  Do(RetryTaskCommand{{}, task});
  EXPECT_EQ(Enqueue(kKeep), task);
}

}  // namespace
}  // namespace penstock::broker::mixed
