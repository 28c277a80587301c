#include "broker/rpc/guard/stall_detector.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

class StallDetectorTest : public ::testing::Test {
 protected:
  // Connection 1 delivers a megabyte per sample, and connection 2 only pings.
  std::vector<ino_t> Sample(uint64_t requests) {
    ++samples_;
    EXPECT_TRUE(detector_.Due(absl::Milliseconds(100 * samples_)));
    return detector_.Offenders({{1, {samples_ << 20, requests}}, {2, {samples_ * 17, 0}}});
  }

  StallDetector detector_;
  uint64_t samples_ = 0;
};

TEST_F(StallDetectorTest, BlamesTheConnectionThatIsReadWithoutARequest) {
  EXPECT_THAT(Sample(7), ::testing::IsEmpty());
  EXPECT_THAT(Sample(7), ::testing::IsEmpty());
  EXPECT_THAT(Sample(7), ::testing::ElementsAre(1));
}

TEST_F(StallDetectorTest, SparesAProducerOfLargeMessages) {
  for (uint64_t i = 0; i < 20; ++i) EXPECT_THAT(Sample(i / 2), ::testing::IsEmpty());
}

TEST_F(StallDetectorTest, StartsOverWhenAProbeIsAnswered) {
  for (int i = 0; i < 5; ++i) {
    EXPECT_THAT(Sample(0), ::testing::IsEmpty());
    EXPECT_THAT(Sample(0), ::testing::IsEmpty());
    EXPECT_FALSE(detector_.Due(absl::ZeroDuration()));
  }
}

TEST_F(StallDetectorTest, IgnoresAThreadThatGetsNoCpu) {
  for (int i = 0; i < 20; ++i) EXPECT_FALSE(detector_.Due(absl::Milliseconds(5)));
}

}  // namespace
}  // namespace penstock::broker
