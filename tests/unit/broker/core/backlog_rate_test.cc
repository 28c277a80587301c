#include "broker/core/answers/backlog_rate.h"

#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

// A backlog of which somebody asks once a second.
class BacklogRateTest : public ::testing::Test {
 protected:
  BacklogRateTest() { rate_.Update(counts_); }

  // What is told, in tasks a second, after a second in which so many tasks ended and so many were shelved.
  double After(uint64_t ended, uint64_t shelved = 0) {
    counts_.time += kSecond;
    counts_.available -= ended;
    counts_.ended += ended;
    counts_.shelved += shelved;
    return rate_.Update(counts_) * kSecond;
  }

  BacklogRate::Counts counts_{.available = 1'000'000, .running = 64};
  BacklogRate rate_;
};

TEST_F(BacklogRateTest, ARateIsToldWhileShelvesKeepPaceWithTheWork) {
  EXPECT_DOUBLE_EQ(After(100'000, 100'000), 100'000);
  EXPECT_DOUBLE_EQ(After(80'000), 80'000);
}

TEST_F(BacklogRateTest, NoneIsToldWhileUrgentTasksPayForTheShelvesOfOthers) {
  EXPECT_EQ(After(50'000, 450'000), 0);
  EXPECT_EQ(After(50'000, 450'000), 0);
  After(140'000);  // by now a rate is counted over more than a second
  EXPECT_DOUBLE_EQ(After(140'000), 140'000);
}

TEST_F(BacklogRateTest, HalfTheRateIsBelievedWhenItIsSeenAgain) {
  EXPECT_DOUBLE_EQ(After(200'000), 200'000);
  EXPECT_EQ(After(100'000), 0);
  EXPECT_DOUBLE_EQ(After(100'000), 100'000);
}

TEST_F(BacklogRateTest, AnIdleHourWithoutUpdatesIsNotMeasured) {
  counts_.running = 0;
  After(0);
  counts_.time += kHour;
  counts_.running = 64;
  EXPECT_EQ(After(1'000), 0);
  EXPECT_DOUBLE_EQ(After(1'000), 1'000);
}

}  // namespace
}  // namespace penstock::broker
