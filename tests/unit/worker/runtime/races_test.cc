// The decisions about native timers that would take minutes with real threads.

#include "worker/steps/races.h"

#include <cmath>

#include "gtest/gtest.h"

namespace penstock::steps::races_test {

using Verdict = Races::Verdict;

// A body that takes 60 s. Times are in seconds from its call.
class RacesTest : public ::testing::Test {
 protected:
  RacesTest() {
    races_.Load(&stored_);
    step_.set_kind(v1::STEP_KIND_RUN);
    step_.set_sequence(1);
    step_.mutable_origin()->mutable_delay();
    step_.mutable_end_time()->set_seconds(60);
    stored_.set_suspended_sequence(1);
    stored_.mutable_history()->set_last_sequence(1);
  }
  Races::Moment At(double now, double deadline = INFINITY) const {
    return {.outcome = &step_, .waits = {.deadline = absl::Seconds(deadline)}, .now = absl::Seconds(now)};
  }
  void Record(const Races::Moment& moment) {
    for (v1::ApplyStepRequest marker; races_.Record(moment, &marker) == Verdict::kHold;) {
      v1::Step& step = *stored_.add_steps();
      step.set_name(marker.name());
      *step.mutable_origin() = marker.origin();
      *step.mutable_result() = marker.run().result();
    }
  }
  void Restart() {
    races_ = {};
    races_.Load(&stored_);
  }

  v1::Step step_;
  v1::ReadStepsResponse stored_;
  Races races_;
};

TEST_F(RacesTest, DistantTimerNeedsNoMarker) {
  Record(At(60, 300));
  EXPECT_EQ(stored_.steps_size(), 0);
  Restart();
  EXPECT_EQ(races_.Replay(At(0, 30)), Verdict::kHold);
  EXPECT_EQ(races_.Replay(At(30, 300)), Verdict::kProceed);
}

TEST_F(RacesTest, CloseRaceIsDoubted) {
  Record(At(60, 60.01));
  Restart();
  EXPECT_EQ(races_.Replay(At(0, 60)), Verdict::kUnsure);
  EXPECT_TRUE(races_.IsDoubted(1));
}

TEST_F(RacesTest, TimerExpiresWhileItsMarkerIsStored) {
  Record(At(60, 61));
  Record(At(61.1));
  Restart();
  EXPECT_EQ(races_.Replay(At(0, 61)), Verdict::kHold);
}

TEST_F(RacesTest, DeadlineOverSeveralStepsExpiresAgain) {
  races_.OnDelivery(At(100, 130));
  Races::Moment late = At(160);
  late.changed_at = absl::Seconds(100);
  Record(late);
  Restart();
  EXPECT_EQ(races_.Replay(At(0, 130)), Verdict::kHold);
}

TEST_F(RacesTest, PollingIsNotRepeatedInRealTime) {
  Record(At(60, 61));
  Restart();
  for (int second = 0; second < 5; ++second) EXPECT_EQ(races_.Replay(At(second + 0.1, second + 1)), Verdict::kHold);
  EXPECT_EQ(races_.Replay(At(5.1, 6)), Verdict::kUnsure);
}

}  // namespace penstock::steps::races_test
