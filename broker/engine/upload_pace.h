#ifndef PENSTOCK_BROKER_ENGINE_UPLOAD_PACE_H_
#define PENSTOCK_BROKER_ENGINE_UPLOAD_PACE_H_

#include <algorithm>
#include <cstddef>

#include "absl/time/time.h"

namespace penstock::broker {

// Decides when the engine takes uploads. A commit of file content takes as long as many small commits, so uploads get
// only a share of the commit thread while other commands keep arriving. Otherwise they get all of it.
class UploadPace {
 public:
  // The time that a large commit took, per MiB.
  void OnLargeCommit(absl::Duration time_per_mib) { time_per_mib_ = std::min(time_per_mib, kMaxTimePerMib); }

  void OnTaken(absl::Duration now, size_t upload_bytes, bool has_others) {
    absl::Duration commit_time;
    if (upload_bytes > 0) {
      commit_time = time_per_mib_ * (static_cast<double>(upload_bytes) / (1 << 20));
      next_turn_ = now + commit_time * kShareDivisor;
    }
    if (has_others) others_done_ = now + commit_time;
  }

  // Uploads wait until this time.
  absl::Duration due(bool others_wait) const {
    return others_wait ? next_turn_ : std::min(next_turn_, others_done_ + time_per_mib_ / 2);
  }

 private:
  // Receiving, flushing and compacting the content costs several times as much as its commit.
  static constexpr int kShareDivisor = 12;
  // One stalled commit must not stop uploads for long.
  static constexpr absl::Duration kMaxTimePerMib = absl::Milliseconds(50);

  absl::Duration time_per_mib_;
  absl::Duration next_turn_ = -absl::InfiniteDuration();
  absl::Duration others_done_ = -absl::InfiniteDuration();
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ENGINE_UPLOAD_PACE_H_
