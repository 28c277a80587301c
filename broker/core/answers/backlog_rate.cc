#include "broker/core/answers/backlog_rate.h"

#include <algorithm>

namespace penstock::broker {
namespace {

// A rate is that of so many ends at least, over so long, and is believed for so long.
constexpr uint64_t kRatedMin = 16;
constexpr Span kRatedOver = kSecond / 2;
constexpr Span kRatedFor = 5 * kSecond;
// Rates that are further apart give estimates outside of each other's range.
constexpr double kRateLeap = 1.8;
// Half a second of a busy machine says little about an hour. So each rate is counted over twice as long as the one
// before it, up to this part of the time that is left.
constexpr double kRatedPart = 1.0 / 16;
constexpr Span kRatedOverMax = 30 * kSecond;
// The most urgent tasks of a backlog pay for the shelves of all others, which then go two or three times as fast. A
// time in which more than so many tasks are shelved for each that ends says nothing of the rest.
constexpr uint64_t kShelvedMax = 2;
// A changing queue is updated every second, so a longer gap means that nothing has happened.
constexpr Span kUpdateGapMax = 3 * kSecond / 2;

}  // namespace

double BacklogRate::Update(const Counts& now) {
  const bool was_idle = now.time - kUpdateGapMax > idle_since_;
  idle_since_ = now.running == 0 ? now.time : kNever;
  if (!begin_ || was_idle || (now.running == 0 && now.ended == begin_->ended)) {
    begin_ = now;
  } else if (now.time - begin_->time >= kRatedOver + longer_ && now.ended - begin_->ended >= kRatedMin) {
    Measure(*begin_, now);
    begin_ = now;
  }
  return now.time <= believed_ ? rate_ : 0;
}

void BacklogRate::Measure(const Counts& begin, const Counts& end) {
  const uint64_t ended = end.ended - begin.ended;
  const double rate = static_cast<double>(ended) / static_cast<double>(end.time - begin.time);
  const double faster = std::max(rate, rate_);
  // A disk or a worker may have stood still: such a change is believed when it is seen again.
  const bool leaps = rate_ > 0 && faster > kRateLeap * std::min(rate, rate_);
  const bool works_ahead = end.shelved - begin.shelved > kShelvedMax * ended;
  const double part = std::min<double>(kRatedPart * static_cast<double>(end.available) / faster, kRatedOverMax);
  longer_ = std::clamp(static_cast<Span>(part), kRatedOver, 2 * (kRatedOver + longer_)) - kRatedOver;
  rate_ = works_ahead ? 0 : rate;
  believed_ = leaps ? -1 : end.time + longer_ + kRatedFor;
}

}  // namespace penstock::broker
