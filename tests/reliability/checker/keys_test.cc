// FIFO keys: who holds one, whom it blocks, and who takes it away.

#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/reliability/checker/short_history.h"

namespace penstock::histcheck::keys_test {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

std::string Enqueued(int t, const std::string& task) {
  const std::string call = " call=" + std::to_string(t);
  return std::to_string(t) + " enqueue who=p q=q type=t key=k payload=p" + task + call + "\n" + std::to_string(t + 1) +
         " enqueued who=p phase=ok task=" + task + call + "\n";
}

std::string Given(int t, const std::string& task, int attempt = 1) {
  return std::to_string(t) + " deliver who=w q=q type=t max_attempts=2 task=" + task + " payload=p" + task +
         " token=" + std::to_string(t) + " since=" + std::to_string(t) + " attempt=" + std::to_string(attempt) + "\n";
}

// Under the lease that was given at `token`.
std::string Ended(int t, const std::string& task, int token, const std::string& kind) {
  const std::string lease = " who=w task=" + task + " token=" + std::to_string(token);
  return std::to_string(t) + " outcome kind=" + kind + lease + "\n" + std::to_string(t + 1) + " answer phase=ok" +
         lease + "\n";
}

std::string Asked(int t, const std::string& fields, const std::string& phase = "ok") {
  const std::string call = " call=" + std::to_string(t);
  return std::to_string(t) + " ask q=q" + call + " " + fields + "\n" + std::to_string(t + 1) + " told phase=" + phase +
         call + "\n";
}

const std::string kTwo = kConfig + Enqueued(10, "T") + Enqueued(12, "U");
const std::string kRelease = "kind=release_key key=k";

TEST(KeysTest, ATaskHoldsItsKeyUntilItIsDone) {
  const std::string failed = kTwo + Given(20, "T") + Ended(30, "T", 20, "failed");
  EXPECT_THAT(Broken(failed + Given(40, "T", 2) + Ended(45, "T", 40, "completed") + Given(50, "U")), IsEmpty());
  const std::string between = failed + Given(40, "U") + Given(50, "T", 2);
  EXPECT_THAT(Broken(between), ElementsAre("fifo"));
  // Unless somebody took it away, or may have.
  EXPECT_THAT(Broken(between + Asked(35, kRelease)), IsEmpty());
  EXPECT_THAT(Broken(between + Asked(15, kRelease, "unknown")), IsEmpty());
  EXPECT_THAT(Broken(between + Asked(35, kRelease, "fail")), ElementsAre("fifo"));
  EXPECT_THAT(Broken(between + Asked(35, "kind=release_key key=other")), ElementsAre("fifo"));
  EXPECT_THAT(Broken(between + Asked(41, kRelease)), ElementsAre("fifo"));
}

TEST(KeysTest, ADeadTaskFreesItsKeyUnlessItsQueueSaysThatItBlocks) {
  const std::string dead = kTwo + Given(20, "T") + Ended(30, "T", 20, "rejected");
  const std::string blocks = Asked(5, "kind=create dead_key=block");
  EXPECT_THAT(Broken(dead + Given(40, "U")), IsEmpty());
  EXPECT_THAT(Broken(dead + Given(40, "U") + blocks), ElementsAre("fifo"));
  EXPECT_THAT(Broken(dead + Given(40, "U") + blocks + Asked(35, "kind=update dead_key=release")), IsEmpty());
  EXPECT_THAT(Broken(dead + Given(40, "U") + Asked(25, "kind=update dead_key=block")), IsEmpty())
      << "it may have died before";
  EXPECT_THAT(Broken(dead + Given(40, "U") + blocks + Asked(35, kRelease)), IsEmpty());
  EXPECT_THAT(Broken(dead + Given(40, "U") + blocks + Asked(35, "kind=purge_dead")), IsEmpty());
  EXPECT_THAT(Broken(kTwo + blocks + Given(20, "T") + Ended(30, "T", 20, "completed") + Given(40, "U")), IsEmpty());
  // Redriven, it is the next of its key.
  const std::string redriven = dead + blocks + Asked(35, "kind=redrive");
  EXPECT_THAT(Broken(redriven + Given(40, "T", 2) + Ended(45, "T", 40, "completed") + Given(50, "U")), IsEmpty());
  EXPECT_THAT(Broken(redriven + Given(40, "U") + Given(50, "T", 2)), ElementsAre("fifo"));
  EXPECT_THAT(Broken(dead + Asked(35, "kind=redrive") + Given(40, "U") + Given(50, "T", 2)), IsEmpty());
}

// Its first delivery never came, and its key was taken away while it waited again.
TEST(KeysTest, WhoLosesItsKeyMayLoseItsTurn) {
  EXPECT_THAT(Broken(kTwo + Given(20, "U") + Given(30, "T")), ElementsAre("fifo"));
  EXPECT_THAT(Broken(kTwo + Given(20, "U") + Given(30, "T") + Asked(15, kRelease)), IsEmpty());
}

}  // namespace
}  // namespace penstock::histcheck::keys_test
