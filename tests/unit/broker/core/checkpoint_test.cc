// A checkpoint of so many lanes or blocks that it takes many commits.

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "broker/storage/keys.h"
#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {
namespace {

constexpr int kLanes = 2'000;
constexpr size_t kPieceBytes = 4'000;

class CheckpointTest : public ::testing::Test {
 protected:
  CheckpointTest() : driver_(Options()) { Connect("secret"); }

  void Connect(std::string session) {
    OpenSessionCommand open;
    open.stream = stream_ = driver_.NewTicket();
    open.session_id = std::move(session);
    open.worker_name = "w";
    open.queues = {"q"};
    open.types = {{"t", 0}};
    open.concurrency = 10'000;
    driver_.Step(Command(std::move(open)));
  }

  static CoreOptions Options() {
    CoreOptions options;
    options.checkpoint_piece_bytes = kPieceBytes;
    options.max_tasks_per_worker = 10'000;
    options.reclaim_window = kHour;
    return options;
  }
  // One for each of these keys.
  void Enqueue(int first_key, int count) {
    EnqueueCommand command;
    command.ticket = driver_.NewTicket();
    std::vector<std::string> keys;
    for (int i = 0; i < count; ++i) keys.push_back(fmt::format("key {}", first_key + i));
    for (const std::string& key : keys) {
      NewTask task;
      task.queue = "q";
      task.type = "t";
      task.spec = "spec";
      task.key = key;
      command.tasks.push_back(task);
    }
    driver_.Step(Command(std::move(command)));
  }
  // Takes tasks and completes them, which ends their lanes.
  void Take(uint32_t count) {
    SessionInput input;
    input.stream = stream_;
    input.credit = count;
    Effects effects = driver_.Step(Command(std::move(input)));
    SessionInput done;
    done.stream = stream_;
    for (const SessionMessage& message : effects.session_messages) {
      for (const Delivery& delivery : message.deliveries) {
        TaskOutcome outcome;
        outcome.task = delivery.task;
        outcome.token = delivery.token;
        done.outcomes.push_back(outcome);
      }
    }
    taken_ += done.outcomes.size();
    driver_.Step(Command(std::move(done)));
  }
  struct Pieces {
    int count = 0;
    size_t largest = 0;
  };
  Pieces StoredPieces() {
    const Keys keys(0);
    Pieces pieces;
    EXPECT_TRUE(driver_.store()
                    .Scan(Family::kMeta, keys.First('k'), keys.Past('k'),
                          [&](std::string_view, std::string_view value) {
                            ++pieces.count;
                            pieces.largest = std::max(pieces.largest, value.size());
                            return true;
                          })
                    .ok());
    return pieces;
  }
  // One was begun and is not stored as a whole yet.
  bool Writing() { return driver_.core().next_deadline().wall == 0; }

  CoreDriver driver_;
  Ticket stream_;
  size_t taken_ = 0;
};

TEST_F(CheckpointTest, IsStoredInPiecesOfABoundedSize) {
  Enqueue(0, kLanes);
  driver_.Crash();  // a start begins one
  int commits = 1;
  for (; Writing(); ++commits) driver_.Step();
  const Pieces pieces = StoredPieces();
  EXPECT_GT(pieces.count, 10);
  EXPECT_EQ(pieces.count, commits) << "one a commit, and nothing is left of the one before";
  EXPECT_LT(pieces.largest, kPieceBytes + 200);
  EXPECT_EQ(driver_.core().DebugState(), driver_.RecoveredState());
  EXPECT_EQ(driver_.Recount(), "");
}

// With many priorities, every block of a backlog is begun long before the first one is done.
TEST_F(CheckpointTest, ManyBegunBlocksAreStoredInPiecesTooAndMayChangeMeanwhile) {
  constexpr int kBlocks = 600;
  for (int block = 0; block < kBlocks; ++block) {
    EnqueueCommand command;
    command.ticket = driver_.NewTicket();
    for (const uint8_t priority : {9, 0}) {
      NewTask& task = command.tasks.emplace_back();
      task.queue = "q";
      task.type = "t";
      task.spec = "spec";
      task.priority = priority;
    }
    driver_.Step(Command(std::move(command)));
  }
  Take(kBlocks);
  driver_.Crash();
  driver_.set_check_every(1);
  Connect("again");
  ASSERT_TRUE(Writing());
  while (Writing()) Take(100);
  EXPECT_GT(taken_, size_t{kBlocks});
  EXPECT_LT(StoredPieces().largest, kPieceBytes + 200);
  EXPECT_EQ(driver_.core().DebugState(), driver_.RecoveredState());
  EXPECT_EQ(driver_.Recount(), "");
}

// While it is being stored, lanes before and behind the last piece come, change and go.
TEST_F(CheckpointTest, CountsOnlyAsAWholeWhateverHappensMeanwhile) {
  Enqueue(0, kLanes);
  for (int stop = 1; stop < 30; stop += 4) {
    driver_.Crash();
    driver_.set_check_every(1);
    Connect(fmt::format("secret {}", stop));
    for (int commit = 0; commit < stop && Writing(); ++commit) {
      if (commit % 3 == 0) Enqueue(stop * 100 + commit, 3);
      if (commit % 3 == 1) Take(5);
      if (commit % 3 == 2) driver_.Step();
    }
    driver_.set_check_every(0);
    if (::testing::Test::HasFailure()) return;
  }
  EXPECT_GT(taken_, 0u);
  driver_.Advance(kSecond);
  EXPECT_FALSE(Writing());
  EXPECT_EQ(driver_.Recount(), "");
}

}  // namespace
}  // namespace penstock::broker
