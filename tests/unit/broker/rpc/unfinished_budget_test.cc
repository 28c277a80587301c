#include "broker/rpc/guard/unfinished_budget.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr uint64_t kMiB = 1 << 20;
constexpr uint64_t kMemory = 1'024 * kMiB;
constexpr uint64_t kMessage = 4 * kMiB;
constexpr absl::Duration kNow = absl::Seconds(100);
constexpr ino_t kThis = 11;
constexpr ino_t kThat = 12;

TEST(UnfinishedBudgetTest, ALookIsDueWhenTheProcessHasGrown) {
  UnfinishedBudget budget(kMemory, kMessage);
  EXPECT_FALSE(budget.Due(300 * kMiB));
  EXPECT_FALSE(budget.Due(363 * kMiB));
  EXPECT_TRUE(budget.Due(364 * kMiB));
  EXPECT_FALSE(budget.Due(400 * kMiB));
  EXPECT_FALSE(budget.Due(200 * kMiB));
  EXPECT_TRUE(budget.Due(264 * kMiB));
}

TEST(UnfinishedBudgetTest, WithoutALimitItMayGrow) {
  UnfinishedBudget budget(0, kMessage);
  EXPECT_FALSE(budget.Due(1 * kMiB));
  EXPECT_FALSE(budget.Due(9'000 * kMiB));
}

TEST(UnfinishedBudgetTest, EachOpenCallMayHaveALargestRequestUnderWay) {
  UnfinishedBudget budget(kMemory, kMessage);
  EXPECT_THAT(budget.Doubtful({{kThis, 4 * kMiB}, {kThat, 4 * kMiB + 1}}, kNow), ElementsAre(kThat));
  EXPECT_FALSE(budget.Exceeded(kThat, 12 * kMiB, {.held = 2, .requests = 0}, kNow));
  EXPECT_TRUE(budget.Exceeded(kThat, 12 * kMiB + 1, {.held = 2, .requests = 0}, kNow));
  // It is not there any more, or not heard of.
  EXPECT_THAT(budget.Doubtful({{kThat, 12 * kMiB + 1}}, kNow), IsEmpty());
}

TEST(UnfinishedBudgetTest, WholeRequestsAreNoneOfIt) {
  UnfinishedBudget budget(kMemory, kMessage);
  EXPECT_FALSE(budget.Exceeded(kThis, 900 * kMiB, {.held = 1, .requests = 1'000}, kNow));
  EXPECT_THAT(budget.Doubtful({{kThis, 904 * kMiB}}, kNow), IsEmpty());
  EXPECT_FALSE(budget.Exceeded(kThis, 950 * kMiB, {.held = 1, .requests = 1'001}, kNow));
  EXPECT_TRUE(budget.Exceeded(kThis, 959 * kMiB, {.held = 1, .requests = 1'001}, kNow));
}

TEST(UnfinishedBudgetTest, WhileMemoryIsShortALargeRequestIsTooMuch) {
  UnfinishedBudget budget(kMemory, kMessage);
  budget.Due(700 * kMiB);
  EXPECT_TRUE(budget.Due(769 * kMiB));
  EXPECT_FALSE(budget.Exceeded(kThis, 128 << 10, {.held = 1, .requests = 0}, kNow));
  EXPECT_TRUE(budget.Exceeded(kThis, (128 << 10) + 1, {.held = 1, .requests = 0}, kNow));
  // And is none again afterwards.
  EXPECT_FALSE(budget.Due(300 * kMiB));
  EXPECT_FALSE(budget.Exceeded(kThat, kMiB, {.held = 1, .requests = 0}, kNow));
}

// A client that only listens sends pings and room for what it is told.
TEST(UnfinishedBudgetTest, WhoeverListensForLongIsNotTakenForAnAttack) {
  UnfinishedBudget budget(kMemory, kMessage);
  budget.Due(700 * kMiB);
  EXPECT_TRUE(budget.Due(800 * kMiB));
  EXPECT_FALSE(budget.Exceeded(kThis, 5 * kMiB, {.held = 1, .requests = 1}, kNow));
  EXPECT_THAT(budget.Doubtful({{kThis, 8 * kMiB}}, kNow + absl::Minutes(1)), IsEmpty());
  EXPECT_THAT(budget.Doubtful({{kThis, 10 * kMiB}}, kNow + absl::Minutes(1)), ElementsAre(kThis));
}

}  // namespace
}  // namespace penstock::broker
