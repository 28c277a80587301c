#ifndef PENSTOCK_WORKER_OUTPUT_LEASE_H_
#define PENSTOCK_WORKER_OUTPUT_LEASE_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>

#include "absl/time/time.h"
#include "common/clock.h"
#include "worker/task_context.h"

namespace penstock::worker_output {

// The delivery for which writes or costs are sent.
struct RunLease {
  std::string task_id;
  uint64_t fencing_token = 0;
  std::function<void()> on_lost;  // call it without locks, because it runs the handler's stop callbacks
};

// How long a flush may wait for the broker: without a limit, until the lease is about to end.
class FlushLimit {
 public:
  void OnCancel(CancelReason reason) {
    if (reason == CancelReason::kNone) return;
    cancelled_ = true;
    lost_ |= reason == CancelReason::kLeaseLost;
    if (reason != CancelReason::kCancelled) ending_since_ = std::min(ending_since_, ElapsedNow());
  }

  bool cancelled() const { return cancelled_; }
  bool lost() const { return lost_; }
  // `start`: when the flush began, by ElapsedNow.
  absl::Duration TimeLeft(absl::Duration start) const {
    return lost_ ? absl::ZeroDuration() : std::max(start, ending_since_) + kGrace - ElapsedNow();
  }

 private:
  // After a second, the worker hands the task back or counts its handler as stuck.
  static constexpr absl::Duration kGrace = absl::Milliseconds(800);

  bool cancelled_ = false;
  bool lost_ = false;
  absl::Duration ending_since_ = absl::InfiniteDuration();
};

}  // namespace penstock::worker_output

#endif  // PENSTOCK_WORKER_OUTPUT_LEASE_H_
