#include "broker/rpc/deferred_read.h"

#include <future>
#include <memory>

#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

class DeferredReadTest : public ::testing::Test {
 protected:
  void Defer() {
    read_->Defer([this] { ++started_; });
  }
  // Returns how many reads start immediately before one is deferred.
  int DeferUntilWaiting() {
    started_ = 0;
    for (int requested = 0; requested == started_; ++requested) Defer();
    return started_;
  }

  int started_ = 0;
  DeferredReadTimer timer_{absl::Hours(1)};
  std::shared_ptr<DeferredRead> read_ = std::make_shared<DeferredRead>(timer_);
};

TEST_F(DeferredReadTest, StartsOnceAfterAWrite) {
  Defer();
  EXPECT_EQ(started_, 0);
  read_->OnWritten();
  EXPECT_EQ(started_, 1);
  read_->OnWritten();
  read_->OnTimeout(1);
  EXPECT_EQ(started_, 1);
}

TEST_F(DeferredReadTest, IgnoresTheTimeoutOfAnEarlierRead) {
  Defer();
  read_->OnWritten();
  Defer();
  read_->OnTimeout(1);
  EXPECT_EQ(started_, 1);
  read_->OnTimeout(2);
  EXPECT_EQ(started_, 2);
}

TEST_F(DeferredReadTest, NeverStartsAfterCancel) {
  Defer();
  read_->Cancel();
  read_->OnWritten();
  read_->OnTimeout(1);
  EXPECT_EQ(started_, 0);
}

TEST_F(DeferredReadTest, BacksOffAfterTimeouts) {
  uint64_t serial = 0;
  for (const int immediate : {0, 3, 15, 63, 255, 255}) {
    EXPECT_EQ(DeferUntilWaiting(), immediate);
    read_->OnTimeout(++serial);
  }
}

TEST(DeferredReadTimerTest, StartsReadsWithoutAWrite) {
  DeferredReadTimer timer;
  for (int i = 0; i < 3; ++i) {
    std::promise<void> started;
    const auto read = std::make_shared<DeferredRead>(timer);
    read->Defer([&started] { started.set_value(); });
    EXPECT_EQ(started.get_future().wait_for(std::chrono::minutes(1)), std::future_status::ready);
    read->Cancel();
  }
}

}  // namespace
}  // namespace penstock::broker
