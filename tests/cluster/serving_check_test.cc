#include "broker/server/serving_check.h"

#include "common/status_details.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

class ServingCheckTest : public ::testing::Test {
 protected:
  ServingCheckTest() {
    view_.role = v1::ClusterBroker::ROLE_FOLLOWS;
    view_.refusal = NotLeader("", "leader:7420");
  }

  // One second later.
  bool Serves(uint64_t applied, uint64_t committed) {
    view_.applied_sequence = applied;
    view_.cluster.set_commit_sequence(committed);
    now_ += absl::Seconds(1);
    return check_.Check(std::make_shared<ClusterView>(view_), /*engine_runs=*/false, now_).empty();
  }

  ServingCheck check_;
  ClusterView view_;
  absl::Duration now_;
};

TEST_F(ServingCheckTest, ABusyFollowerDoesNotFlap) {
  EXPECT_FALSE(Serves(90, 100));
  for (uint64_t commit = 200; commit < 3'000; commit += 100) EXPECT_TRUE(Serves(commit - 10, commit));
}

TEST_F(ServingCheckTest, AFollowerThatStaysTenSecondsBehindDoesNotServe) {
  for (uint64_t commit = 1'000; commit < 5'000; commit += 100) EXPECT_FALSE(Serves(commit - 1'000, commit));
  EXPECT_TRUE(Serves(5'000, 5'000));
}

TEST_F(ServingCheckTest, AFailoverIsToleratedButAnOutageIsNot) {
  ASSERT_TRUE(Serves(1, 1));
  view_.refusal = NotLeader("", "");
  for (int second = 1; second < 10; ++second) EXPECT_EQ(Serves(1, 1), absl::Seconds(second) < ServingCheck::kGrace);
}

TEST_F(ServingCheckTest, AProblemOrACopyFailsAtOnce) {
  ASSERT_TRUE(Serves(1, 1));
  view_.problem = "the store is corrupt";
  EXPECT_FALSE(Serves(1, 1));
  view_.problem.clear();
  ASSERT_TRUE(Serves(1, 1));
  view_.role = v1::ClusterBroker::ROLE_COPIES;
  EXPECT_FALSE(Serves(1, 1));
}

TEST_F(ServingCheckTest, AMemberThatHangsStopsServing) {
  const auto view = std::make_shared<ClusterView>(view_);
  EXPECT_EQ(check_.Check(view, /*engine_runs=*/false, now_), "");
  EXPECT_NE(check_.Check(view, /*engine_runs=*/false, now_ + ServingCheck::kGrace), "");
}

}  // namespace
}  // namespace penstock::broker
