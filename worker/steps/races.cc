#include "worker/steps/races.h"

#include <algorithm>

#include "client/proto_time.h"

namespace penstock::steps {
namespace {

// Markers count towards the limit of a task's steps.
constexpr size_t kRaceMarkersMax = 100;
// Runs may disagree about the order of events that are closer than this.
constexpr absl::Duration kCloseRace = absl::Milliseconds(50);
// How far the deadline of the same timer may differ between runs.
constexpr absl::Duration kDeadlineJitter = absl::Milliseconds(500);
// A handler that waits more often between two outcomes is polling. A replay does not repeat that in real time.
constexpr int kHeldTimersMax = 4;

std::string PointOf(const Races::Moment& moment) {
  return moment.outcome != nullptr ? DeliveryPoint(moment.outcome->sequence()) : SuspensionPoint(moment.seen);
}

// How long the handler can have waited for this moment, according to the history alone.
absl::Duration LongestWait(const Races::Moment& moment) {
  if (moment.outcome == nullptr) return kPauseBeforeSuspension;
  const absl::Duration duration = FromProto(moment.outcome->end_time()) - FromProto(moment.outcome->start_time());
  return moment.outcome->kind() == v1::STEP_KIND_RUN ? duration : std::min(duration, kPauseBeforeSuspension);
}

}  // namespace

void Races::Load(v1::ReadStepsResponse* stored) {
  loaded_ = stored->history().last_sequence();
  if (stored->has_suspended_sequence()) suspended_ = stored->suspended_sequence();
  acted_on_ = stored->suspended_sequence();
  for (v1::Step& step : *stored->mutable_steps()) {
    acted_on_ = std::max(acted_on_, step.origin().after_sequence());
    const std::optional<RaceMarker> marker = DecodeRaceMarker(step);
    if (!marker) continue;
    markers_[step.name()] = *marker;
    last_marker_ = std::max(last_marker_, step.sequence());
    // A slow replay can lose against so short a timer.
    if (marker->deadline < 2 * kReplayGrace) doubted_.insert(step.origin().after_sequence());
    step.clear_origin();
  }
  marker_room_ = kRaceMarkersMax - std::min(markers_.size(), kRaceMarkersMax);
}

bool Races::IsReplayed(const Moment& moment) const {
  const bool was_suspended = suspended_ && moment.seen <= *suspended_;
  const v1::Step* const step = moment.outcome;
  if (step == nullptr) return was_suspended;
  // A step without a delay was called before the handler used threads.
  if (step->sequence() > loaded_ || !step->origin().has_delay()) return false;
  return was_suspended || step->sequence() <= acted_on_ || step->kind() == v1::STEP_KIND_RUN;
}

Races::Verdict Races::Replay(const Moment& moment) {
  const std::string point = PointOf(moment);
  if (!IsReplayed(moment) || replayed_points_.contains(point)) return Verdict::kProceed;
  const v1::Step* const step = moment.outcome;
  const uint32_t sequence = step != nullptr ? step->sequence() : moment.seen;
  const bool is_body = step != nullptr && step->kind() == v1::STEP_KIND_RUN;
  const RaceMarker* marker = FindRaceMarker(markers_, point);
  if (marker == nullptr && !is_body) marker = FindRaceMarker(markers_, SuspensionPoint(moment.seen));

  Verdict verdict = moment.waits.racing() ? Verdict::kUnsure : Verdict::kProceed;
  if (marker != nullptr) {
    verdict = marker->pending ? AwaitPending(moment, *marker) : AwaitExpiry(moment, marker->elapsed + kReplayGrace);
  } else if (markers_.size() < kRaceMarkersMax || sequence < last_marker_) {
    // The earlier run may have ended before it could store a marker.
    const bool maybe_undelivered = is_body && sequence > acted_on_;
    verdict = AwaitExpiry(moment, LongestWait(moment) + (maybe_undelivered ? absl::ZeroDuration() : kReplayGrace));
  }
  if (verdict == Verdict::kUnsure) doubted_.insert(sequence);
  if (verdict != Verdict::kHold) replayed_points_.insert(point);
  return verdict;
}

// In the earlier run, no timer up to `limit` was left.
Races::Verdict Races::AwaitExpiry(const Moment& moment, absl::Duration limit) {
  const absl::Duration elapsed = moment.now - moment.changed_at;
  if (moment.waits.deadline < moment.changed_at + limit) return Hold(moment);
  if (moment.waits.opaque) return elapsed < limit ? Verdict::kHold : Verdict::kUnsure;
  return moment.waits.locking && elapsed < kCloseRace ? Verdict::kHold : Verdict::kProceed;
}

// In the earlier run, the outcome beat a timer. Other timers may have expired before that one began.
Races::Verdict Races::AwaitPending(const Moment& moment, const RaceMarker& marker) {
  if (marker.deadline == absl::InfiniteDuration() || moment.waits.opaque) return Verdict::kUnsure;
  const absl::Duration elapsed = moment.now - moment.changed_at;
  if (!moment.waits.timed()) return moment.waits.locking && elapsed < kReplayGrace ? Verdict::kHold : Verdict::kUnsure;
  const absl::Duration deadline = moment.waits.deadline - moment.changed_at;
  const absl::Duration margin = marker.deadline - marker.elapsed;
  // Holding the only timer would reverse a close race.
  if (deadline < marker.elapsed + std::min(margin / 2, kReplayGrace) && deadline < marker.deadline - kCloseRace) {
    return held_timers_ > kHeldTimersMax && elapsed > kReplayGrace ? Verdict::kUnsure : Hold(moment);
  }
  const bool other_timer = marker.spans_outcomes && absl::AbsDuration(deadline - marker.deadline) > kDeadlineJitter;
  return margin < kCloseRace || other_timer ? Verdict::kUnsure : Verdict::kProceed;
}

Races::Verdict Races::Hold(const Moment& moment) {
  if (moment.now > held_until_) ++held_timers_;
  held_until_ = moment.waits.deadline;
  doubted_.insert(moment.seen);  // new code may have added the timer
  return Verdict::kHold;
}

Races::Verdict Races::Record(const Moment& moment, v1::ApplyStepRequest* marker) {
  if (moment.outcome != nullptr && moment.outcome->sequence() <= acted_on_) return Verdict::kProceed;
  const NativeWaits& waits = moment.waits;
  const std::string point = PointOf(moment);
  RaceMarker state{true, moment.now - moment.changed_at,
                   waits.opaque ? absl::InfiniteDuration() : waits.deadline - moment.changed_at,
                   EarlierTimerIsDue(moment.now)};
  *marker = EncodeRaceMarker(point, state);
  const auto recorded = recorded_.find(marker->name());
  const bool was_pending = recorded != recorded_.end() || markers_.contains(marker->name());
  if (was_pending && waits.racing()) {
    return recorded != recorded_.end() && recorded->second <= moment.now ? Verdict::kUnsure : Verdict::kProceed;
  }
  // Without a marker, a replay lets the timers up to LongestWait + kReplayGrace expire.
  const absl::Duration longest = LongestWait(moment);
  const bool holds_too_few = state.spans_outcomes || state.elapsed > longest + kReplayGrace * 0.75;
  const bool holds_too_many = waits.opaque || state.deadline < longest + 2 * kReplayGrace;
  if (!holds_too_few && !holds_too_many && !was_pending) return Verdict::kProceed;
  if (!waits.racing()) *marker = EncodeRaceMarker(point, {.elapsed = moment.now - moment.started_at});
  if (markers_.contains(marker->name()) || recorded_.contains(marker->name())) return Verdict::kProceed;
  if (recorded_.size() >= marker_room_) return waits.racing() ? Verdict::kUnsure : Verdict::kProceed;
  recorded_[marker->name()] = waits.deadline;
  marker->mutable_origin()->set_after_sequence(moment.seen);
  return Verdict::kHold;
}

void Races::OnDelivery(const Moment& moment) {
  deadlines_.erase(deadlines_.begin(), deadlines_.upper_bound(moment.now));
  if (moment.waits.timed()) deadlines_.insert(moment.waits.deadline);
  replayed_points_.clear();
  held_timers_ = 0;
  held_until_ = absl::ZeroDuration();
}

}  // namespace penstock::steps
