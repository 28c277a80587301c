#ifndef PENSTOCK_WORKER_STEPS_RACES_H_
#define PENSTOCK_WORKER_STEPS_RACES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "absl/time/time.h"
#include "worker/steps/race_markers.h"
#include "worker/steps/threads.h"

namespace penstock::steps {

// How much longer than in an earlier run the handler may take to repeat something.
inline constexpr absl::Duration kReplayGrace = absl::Seconds(2);
// How long a paused thread delays a suspension.
inline constexpr absl::Duration kPauseBeforeSuspension = absl::Seconds(5);

// Makes the same native timers expire before each outcome in every run. See README.md. Not thread-safe.
class Races {
 public:
  // The handler is blocked, and the scheduler is about to deliver an outcome, poll or suspend.
  struct Moment {
    const v1::Step* outcome = nullptr;  // null unless it delivers one
    uint32_t seen = 0;
    NativeWaits waits = {};
    absl::Duration started_at = {};
    absl::Duration changed_at = {};
    absl::Duration now = {};
  };
  enum class Verdict {
    kProceed,
    kHold,    // a timer has to expire first
    kUnsure,  // proceed, but the runs may disagree
  };

  // Precedes History::Load. Removes the origins of markers, because the handler does not call them.
  void Load(v1::ReadStepsResponse* stored);

  // Compares the moment with the same one in an earlier run.
  Verdict Replay(const Moment& moment);
  // Prepares for later runs. With kHold, store `marker` and observe the handler again.
  Verdict Record(const Moment& moment, v1::ApplyStepRequest* marker);
  void OnDelivery(const Moment& moment);

  // Whether a timer that was pending at an earlier outcome has reached its deadline since the latest one.
  bool EarlierTimerIsDue(absl::Duration now) const { return !deadlines_.empty() && *deadlines_.begin() <= now; }
  // Whether a timer may have led this run off the stored path after this outcome.
  bool IsDoubted(uint32_t seen) const { return doubted_.contains(seen); }

 private:
  bool IsReplayed(const Moment& moment) const;
  Verdict AwaitExpiry(const Moment& moment, absl::Duration limit);
  Verdict AwaitPending(const Moment& moment, const RaceMarker& marker);
  Verdict Hold(const Moment& moment);

  // From earlier runs.
  std::map<std::string, RaceMarker> markers_;
  uint32_t loaded_ = 0;                // the last outcome
  uint32_t acted_on_ = 0;              // the last outcome that a step or a suspension has followed
  std::optional<uint32_t> suspended_;  // the last outcome before a suspension
  uint32_t last_marker_ = 0;

  size_t marker_room_ = 0;
  std::map<std::string, absl::Duration> recorded_;  // this run's markers, and their timers' deadlines
  std::set<absl::Duration> deadlines_;
  std::set<uint32_t> doubted_;

  // Since the latest outcome.
  std::set<std::string> replayed_points_;
  int held_timers_ = 0;
  absl::Duration held_until_;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_RACES_H_
