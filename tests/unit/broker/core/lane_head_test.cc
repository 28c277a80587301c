#include "broker/core/state/lane_head.h"

#include <memory>

#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

class LaneHeadsTest : public ::testing::Test {
 protected:
  Lane* MakeLane(uint64_t group) { return state_.CreateLane({QueueId(1), TypeId(1), 5, false, group}, group); }

  CoreState state_{0};
  LaneHeads heads_{state_};
};

TEST_F(LaneHeadsTest, NoLaneHoldsABlockBetweenBatches) {
  TaskBlockBuilder builder;
  builder.AddPlain(builder.AddEntry({LaneId(1), QueueId(1), TypeId(1), 5}), "spec");
  std::shared_ptr<const TaskBlock> block = builder.Finish(BlockId(1), 0);
  const std::weak_ptr<const TaskBlock> seen = block;
  Lane* plain = MakeLane(1);
  Lane* timed = MakeLane(2);
  heads_.Of(plain).block = block;
  heads_.Of(timed).block = std::move(block);
  heads_.Of(timed).timers = std::make_unique<DueTimers>();
  EXPECT_FALSE(seen.expired());
  heads_.Rest();
  EXPECT_TRUE(seen.expired());
  EXPECT_EQ(plain->head, nullptr);
  ASSERT_NE(timed->head, nullptr);
  EXPECT_NE(timed->head->timers, nullptr) << "which cost more to read again";
}

TEST_F(LaneHeadsTest, FewLanesKeepTheirTimersHoweverManyAreUsed) {
  constexpr uint64_t kMany = 10'000;
  for (uint64_t i = 0; i < kMany; ++i) {
    heads_.Of(MakeLane(i)).timers = std::make_unique<DueTimers>();
    if (i % 10 == 0) heads_.Rest();
  }
  heads_.Rest();
  uint64_t kept = 0;
  for (const auto& [id, lane] : state_.lanes()) kept += lane->head != nullptr;
  EXPECT_GT(kept, 0u);
  EXPECT_LT(kept, kMany / 2);
  EXPECT_NE(state_.lanes().rbegin()->second->head, nullptr) << "the newest stays";
}

}  // namespace
}  // namespace penstock::broker
