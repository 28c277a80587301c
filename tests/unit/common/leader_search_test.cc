#include "common/leader_search.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

TEST(SplitBrokersTest, ListsAreTakenAsPeopleWriteThem) {
  for (const char* text : {"a:1,[::1]:2", " a:1 , [::1]:2,\r\n", "a:1;[::1]:2", "a:1 [::1]:2 a:1"}) {
    EXPECT_THAT(SplitBrokers(text).value(), ElementsAre("a:1", "[::1]:2")) << text;
  }
  for (const char* one : {"unix:/run/my broker,1", "ipv4:10.0.0.1:1,10.0.0.2:1", "dns:///a:1"}) {
    EXPECT_THAT(SplitBrokers(one).value(), ElementsAre(one));
  }
  EXPECT_THAT(std::string(SplitBrokers("a:1,b").status().message()), HasSubstr("'b' has no port"));
  EXPECT_FALSE(SplitBrokers(" , ").ok());
}

class LeaderSearchTest : public ::testing::Test {
 protected:
  // Gives the broker that is called next.
  std::string Fail(LeaderSearch& search, const std::optional<std::string>& leader = std::nullopt) {
    next_ = search.OnFailure(search.turn(), leader, now_);
    return search.current();
  }

  LeaderSearch three_{{"a", "b", "c"}};
  LeaderSearch::Next next_;
  absl::Duration now_;
};

TEST_F(LeaderSearchTest, OneAddressIsLeftOnlyForALeaderThatItNames) {
  LeaderSearch one({"a"});
  EXPECT_EQ(Fail(one), "a");
  EXPECT_EQ(next_.pause_max, absl::InfiniteDuration());
  EXPECT_FALSE(next_.untried);
  EXPECT_EQ(Fail(one, "x"), "x");
  EXPECT_TRUE(next_.untried);
  EXPECT_EQ(Fail(one), "a");
}

TEST_F(LeaderSearchTest, AllAreTriedBeforeNoneIsLeft) {
  EXPECT_EQ(Fail(three_), "b");
  EXPECT_EQ(Fail(three_, ""), "c");
  EXPECT_TRUE(next_.untried);
  EXPECT_EQ(Fail(three_), "a");
  EXPECT_FALSE(next_.untried);
}

TEST_F(LeaderSearchTest, ManyCallsThatFailTogetherMoveItOnce) {
  for (int call = 0; call < 5; ++call) three_.OnFailure(0, std::nullopt, now_);
  EXPECT_EQ(three_.current(), "b");
}

TEST_F(LeaderSearchTest, ABrokerThatNamesADeadLeaderHidesNoOther) {
  EXPECT_EQ(Fail(three_), "b");
  EXPECT_EQ(Fail(three_, "a"), "a");
  EXPECT_EQ(Fail(three_), "c");
}

TEST_F(LeaderSearchTest, AnUnlistedLeaderComesAfterTheList) {
  EXPECT_EQ(Fail(three_, "x"), "b");
  EXPECT_EQ(Fail(three_, "x"), "c");
  EXPECT_EQ(Fail(three_, "x"), "x");
  EXPECT_EQ(Fail(three_), "a");
}

TEST_F(LeaderSearchTest, ForwardingIsRequestedOnlyForALeaderThatProvedUnreachable) {
  LeaderSearch one({"a"});
  Fail(one, "x");
  EXPECT_THAT(one.UnreachableLeaders(now_), ElementsAre());
  EXPECT_EQ(Fail(one), "a");
  EXPECT_TRUE(next_.untried);
  EXPECT_THAT(one.UnreachableLeaders(now_), ElementsAre("x"));
  EXPECT_THAT(one.UnreachableLeaders(now_ + absl::Minutes(1)), ElementsAre());
  EXPECT_EQ(Fail(one, "y"), "y");
}

TEST_F(LeaderSearchTest, ALeaderThatSharesTheCalledAddressIsUnreachable) {
  LeaderSearch one({"a"});
  Fail(one, "a");
  EXPECT_THAT(one.UnreachableLeaders(now_), ElementsAre("a"));
}

TEST_F(LeaderSearchTest, BehindABalancerLeadersAreTriedOnlyIfNobodyForwards) {
  LeaderSearch one({"a"});
  Fail(one, "x");
  Fail(one);
  one.OnStreamForwarded(now_);
  for (; now_ <= absl::Seconds(3); now_ += absl::Seconds(1)) EXPECT_EQ(Fail(one, "y"), "a");
  EXPECT_EQ(Fail(one, "y"), "y");
}

TEST_F(LeaderSearchTest, AHintIsFollowedIfItIsListedAndReachable) {
  three_.OnLeaderHint(three_.turn(), "x", now_);
  EXPECT_EQ(three_.current(), "a");
  three_.OnLeaderHint(three_.turn(), "c", now_);
  EXPECT_EQ(three_.current(), "c");
  three_.OnFailure(three_.turn(), std::nullopt, now_, /*connect_failed=*/true);
  three_.OnLeaderHint(three_.turn(), "c", now_);
  EXPECT_EQ(three_.current(), "b");
}

TEST_F(LeaderSearchTest, PausesGrowWithTheStreakAndBeginAnewAfterIt) {
  for (; now_ <= absl::Seconds(2); now_ += absl::Seconds(1)) Fail(three_);
  EXPECT_EQ(next_.pause_max, absl::Milliseconds(125));
  for (; now_ <= absl::Minutes(1); now_ += absl::Seconds(1)) Fail(three_);
  EXPECT_EQ(next_.pause_max, absl::Seconds(1));
  now_ += absl::Minutes(1);
  Fail(three_);
  EXPECT_EQ(next_.pause_max, absl::Milliseconds(10));
  EXPECT_TRUE(next_.untried);
}

}  // namespace
}  // namespace penstock
