#ifndef PENSTOCK_WORKER_PREFETCH_H_
#define PENSTOCK_WORKER_PREFETCH_H_

#include <algorithm>

#include "absl/time/time.h"

namespace penstock {

// How many tasks to hold beyond those that run: at least `least`, and for short tasks as many as this worker finishes
// in 25 ms, at most `most`. So slots never wait for the broker, and a task that waits here would hardly start sooner
// elsewhere. A broker that takes over half of that to answer credit, as a busy cluster does, gets twice its time: else
// each slow answer would lower the rate, and with it the next credit.
class Prefetch {
 public:
  Prefetch(int least, int most) : least_(least), most_(most), value_(least) {}

  void OnFinish(absl::Duration now) {
    const absl::Duration ahead = std::max(absl::Milliseconds(25), 2 * round_trip_);
    ++finished_;
    const absl::Duration passed = now - since_;
    if (passed < ahead) return;
    value_ = std::clamp(static_cast<int>(finished_ * absl::FDivDuration(ahead, passed)), least_, most_);
    since_ = now;
    finished_ = 0;
  }
  // The broker is given `credit`, beyond the `unused` that it has.
  void OnCredit(int unused, int credit, absl::Duration now) {
    constexpr int kWorthTiming = 8;
    if (unused == 0 || timed_.left == 0) timed_ = {now, credit >= kWorthTiming ? unused + credit : 0, credit};
  }
  void OnDelivery(absl::Duration now) {
    constexpr absl::Duration kRoundTripMax = absl::Milliseconds(100);
    if (timed_.left == 0) return;
    if (timed_.left-- == timed_.credit) timed_.first_used = now;
    // Credit that is used bit by bit, or much later, has waited for tasks and not for the broker.
    if (timed_.left > 0 || now != timed_.first_used || now - timed_.given > kRoundTripMax) return;
    round_trip_ += (now - timed_.given - round_trip_) / 4;
  }
  // The guess was wrong: tasks wait here for long.
  void Reset() { value_ = least_; }

  int value() const { return value_; }

 private:
  const int least_;
  const int most_;
  int value_;
  absl::Duration since_;  // what has finished since then
  int finished_ = 0;
  // The credit of one frame at a time.
  struct Timed {
    absl::Duration given;
    int left = 0;  // deliveries until it is used up; 0: none is timed
    int credit = 0;
    absl::Duration first_used = {};
  } timed_;
  absl::Duration round_trip_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_PREFETCH_H_
