// Schedules: which ticks they have, and what these make.

#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/reliability/checker/short_history.h"

namespace penstock::histcheck {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

std::string Asked(int t, const std::string& kind, const std::string& fields, const std::string& answer) {
  const std::string call = " call=" + std::to_string(t);
  return std::to_string(t) + " ask name=s kind=schedule_" + kind + call + " " + fields + "\n" + std::to_string(t + 1) +
         " told" + call + " phase=" + answer + "\n";
}

// Every 10, at 20, 30, ...; `fields`: its policies.
std::string Created(const std::string& fields, const std::string& answer = "ok tick=20") {
  return Asked(10, "create", "q=q type=t payload=a period=10 " + fields, answer);
}

std::string Given(int t, int tick, const std::string& task, const std::string& fields = "") {
  return std::to_string(t) + " deliver who=w q=q type=t payload=a name=s attempt=1 max_attempts=3 task=" + task +
         " tick=" + std::to_string(tick) + " token=" + std::to_string(t) + " since=" + std::to_string(t) + " " +
         fields + "\n";
}

std::string Completed(int t, const std::string& task, int token) {
  const std::string lease = " who=w task=" + task + " token=" + std::to_string(token);
  return std::to_string(t) + " outcome kind=completed" + lease + "\n" + std::to_string(t + 1) + " answer phase=ok" +
         lease + "\n";
}

const std::string kAll = kConfig + Created("catch_up=all overlap=allow");

TEST(TicksTest, ATickHasOneTask) {
  EXPECT_THAT(Broken(kAll + Given(21, 20, "T") + Given(31, 30, "U")), IsEmpty());
  EXPECT_THAT(Broken(kAll + Given(21, 20, "T") + Given(31, 20, "U")), ElementsAre("ticks"));
  const std::string relaxed = "1 queue q=q relaxed=true\n25 power_loss\n";
  EXPECT_THAT(Broken(kAll + relaxed + Given(21, 20, "T") + Given(31, 20, "U")), IsEmpty());
  EXPECT_THAT(Broken(kAll + "22 jump\n" + Given(21, 20, "T") + Given(31, 20, "U")), IsEmpty());
}

TEST(TicksTest, ATaskIsOfATickThatHasCome) {
  EXPECT_THAT(Broken(kAll + Given(26, 25, "T")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kAll + Given(29, 30, "T")), ElementsAre("ticks"));
  auto cron = [](const std::string& expression, const std::string& tick) {
    return Broken(
        kConfig + Asked(10, "create", "q=q type=t payload=a cron=" + expression, "ok tick=20") +
        "90000000000 deliver who=w q=q type=t payload=a name=s attempt=1 max_attempts=3 task=T token=5 tick=" + tick +
        "\n");
  };
  EXPECT_THAT(cron("*/5_*_*_*_*_*", "15000000"), IsEmpty());
  EXPECT_THAT(cron("*/5_*_*_*_*_*", "16000000"), ElementsAre("ticks"));
  EXPECT_THAT(cron("*/5_*_*_*_*_*", "15000001"), ElementsAre("ticks"));
  EXPECT_THAT(cron("2,10-20/4_*_*_*_*_*", "14000000"), IsEmpty());
  EXPECT_THAT(cron("2,10-20/4_*_*_*_*_*", "12000000"), ElementsAre("ticks"));
  EXPECT_THAT(cron("1_*_*_*_*", "60000000"), IsEmpty()) << "without seconds";
  EXPECT_THAT(cron("1_*_*_*_*", "61000000"), ElementsAre("ticks"));
  EXPECT_THAT(cron("0_1_1_1_*", "3600000000"), IsEmpty());
  EXPECT_THAT(cron("0_1_1_2_*", "3600000000"), ElementsAre("ticks"));
  // Friday, 1970-01-02.
  EXPECT_THAT(cron("0_0_3_*_5", "86400000000"), IsEmpty()) << "one of the days is enough";
  EXPECT_THAT(cron("0_0_3_*_*", "86400000000"), ElementsAre("ticks"));
  EXPECT_THAT(cron("0_0_*_*_1-4", "86400000000"), ElementsAre("ticks"));
}

TEST(TicksTest, WhoeverRanItByHandIsNoTick) {
  const std::string run = kAll + Given(26, 25, "T");
  EXPECT_THAT(Broken(run + Asked(24, "run", "", "ok task=T tick=30 made=1")), ElementsAre("ticks")) << "20 has passed";
  EXPECT_THAT(Broken(run + Given(21, 20, "U") + Asked(24, "run", "", "ok task=T tick=30 made=2")), IsEmpty());
  EXPECT_THAT(Broken(run + Asked(24, "run", "", "unknown")), IsEmpty());
  EXPECT_THAT(Broken(run + Given(36, 35, "U") + Asked(24, "run", "", "unknown")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(run + Asked(24, "run", "", "fail")), ElementsAre("ticks"));
}

TEST(TicksTest, PausedChangedAndDeletedItHasNone) {
  const std::string pause = Asked(32, "pause", "", "ok");
  EXPECT_THAT(Broken(kAll + pause + Given(35, 30, "T")), IsEmpty());
  EXPECT_THAT(Broken(kAll + pause + Given(45, 40, "T")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kAll + pause + Asked(42, "resume", "", "ok tick=50") + Given(51, 50, "T")), IsEmpty());
  EXPECT_THAT(Broken(kAll + pause + Asked(42, "resume", "", "unknown") + Given(51, 50, "T")), IsEmpty());
  EXPECT_THAT(Broken(kAll + pause + Asked(42, "resume", "", "fail") + Given(51, 50, "T")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kAll + Asked(32, "delete", "", "ok") + Given(45, 40, "T")), ElementsAre("ticks"));
  const std::string update = Asked(32, "update", "q=q type=t payload=b period=7", "ok tick=40");
  EXPECT_THAT(Broken(kAll + update + Given(45, 40, "T")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kConfig + Created("", "fail") + Given(21, 20, "T")), ElementsAre("ticks"));
}

TEST(TicksTest, EveryTickIsCounted) {
  const std::string given = Given(21, 20, "T") + Given(31, 30, "U");
  const std::string ended =
      "900 quiet\n950 drained\n960 task task=T state=available\n960 task task=U state=available\n";
  auto seen = [](const std::string& counts) { return Asked(35, "get", "", "ok tick=40 " + counts); };
  EXPECT_THAT(Broken(kAll + given + seen("made=2")), IsEmpty());
  EXPECT_THAT(Broken(kAll + given + seen("made=3")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kAll + given + seen("made=1")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kAll + Given(21, 20, "T") + seen("made=1 failed=1")), IsEmpty());
  EXPECT_THAT(Broken(kAll + Given(21, 20, "T") + seen("made=1 missed=1")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kAll + Given(21, 20, "T") + seen("made=1 skipped=1")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kAll + given + Asked(35, "get", "", "ok tick=45 made=2")), ElementsAre("ticks"));
  const std::string one = kConfig + Created("catch_up=one overlap=skip");
  EXPECT_THAT(Broken(one + Given(21, 20, "T") + seen("made=1 missed=1")), IsEmpty());
  EXPECT_THAT(Broken(one + Given(21, 20, "T") + seen("made=1 skipped=1")), IsEmpty());
  // What was made is given out, by the end.
  EXPECT_THAT(Broken(kAll + Given(21, 20, "T") + seen("made=2")), IsEmpty());
  EXPECT_THAT(
      Broken(kAll + Given(21, 20, "T") + seen("made=2") + "900 quiet\n950 drained\n960 task task=T state=gone\n"),
      ElementsAre("loss", "ticks"));
  // Nobody knows what an update without an answer has done, and when.
  const std::string unsure = Asked(25, "update", "q=q type=t payload=b period=10", "unknown");
  EXPECT_THAT(Broken(kAll + unsure + seen("made=7")), IsEmpty());
}

TEST(TicksTest, OneThatSkipsHasNoTwoTasksAtOnce) {
  const std::string skips = kConfig + Created("catch_up=all overlap=skip");
  EXPECT_THAT(Broken(skips + Given(21, 20, "T") + Completed(25, "T", 21) + Given(31, 30, "U") + Completed(35, "U", 31)),
              IsEmpty());
  const std::string both = Given(21, 20, "T") + Completed(45, "T", 21) + Given(31, 30, "U") + Completed(35, "U", 31);
  EXPECT_THAT(Broken(skips + both), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kAll + both), IsEmpty());
  EXPECT_THAT(Broken(skips + both + "26 ask kind=redrive q=q call=9\n27 told call=9 phase=ok n=1\n"), IsEmpty())
      << "it may have been dead";
}

TEST(TicksTest, OneThatCancelsGivesOutNothingOlder) {
  const std::string cancels = kConfig + Created("catch_up=all overlap=cancel");
  const std::string first = Given(21, 20, "T"), next = Given(31, 30, "U");
  EXPECT_THAT(Broken(cancels + first + next + Completed(35, "T", 21)), IsEmpty());
  EXPECT_THAT(Broken(cancels + first + next + Given(41, 20, "T")), ElementsAre("ticks"));
  EXPECT_THAT(Broken(kAll + first + next + Given(41, 20, "T")), IsEmpty());
}

}  // namespace
}  // namespace penstock::histcheck
