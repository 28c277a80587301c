#include <string>

#include "broker/core/quota/reserve.h"
#include "gtest/gtest.h"

namespace penstock::broker::quota {
namespace {

// The rate is too high for a real broker's clock: a few milliseconds between two calls change who is admitted.
TEST(QuotaReserveTest, ManyBusyQueuesLeaveRoomForAQuietOne) {
  Account account;
  account.quota.enqueue_rate = 12;
  for (const int busy_queues : {2, 4, 8}) {
    Reserve reserve(account);
    int admitted = 0;
    const auto enqueue = [&](const std::string& queue, Time now) {
      if (reserve.TimeUntilAdmitted(queue, 1, now) != 0) return false;
      reserve.Charge(queue, 1, now);
      ++admitted;
      return true;
    };
    for (Time now = 0; now < 2 * kMinute; now += 10 * kMilli) {
      for (int number = 0; number < busy_queues; ++number) {
        while (enqueue("busy-" + std::to_string(number), now)) continue;
      }
      if (now > 0 && now % (20 * kSecond) == 0) {
        EXPECT_TRUE(enqueue("quiet", now)) << busy_queues << " busy queues, after " << now / kSecond << " s";
      }
    }
    // Half of the rate for two minutes, give or take one burst.
    EXPECT_NEAR(admitted, 720, 12) << busy_queues << " busy queues";
  }
}

}  // namespace
}  // namespace penstock::broker::quota
