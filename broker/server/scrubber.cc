#include "broker/server/scrubber.h"

#include <algorithm>
#include <utility>

#include "common/clock.h"
#include "common/logging.h"
#include "common/text.h"
#include "common/units.h"

namespace penstock::broker {
namespace {

// From the start to the first scrub, if the interval is not shorter.
constexpr absl::Duration kFirstAfter = absl::Minutes(10);

}  // namespace

Scrubber::Scrubber(absl::Duration interval, uint64_t bytes_per_second)
    : interval_(interval),
      bytes_per_second_(bytes_per_second),
      due_(ElapsedNow() + std::min(interval, kFirstAfter)),
      thread_([this] { Run(); }) {}

void Scrubber::Stop() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
    if (pace_ != nullptr) pace_->Stop();
  }
  changed_.SignalAll();
  if (thread_.joinable()) thread_.join();
}

void Scrubber::SetStore(Store* store) {
  MutexLock lock(mu_);
  store_ = nullptr;
  if (pace_ != nullptr) pace_->Stop();
  while (pace_ != nullptr) changed_.Wait(mu_);
  store_ = store;
  changed_.SignalAll();
}

void Scrubber::ScrubNow() {
  MutexLock lock(mu_);
  if (pace_ == nullptr) asked_ = true;
  changed_.SignalAll();
}

ScrubFigures Scrubber::figures() const {
  MutexLock lock(mu_);
  return figures_;
}

void Scrubber::ClearFindings() {
  MutexLock lock(mu_);
  figures_.damage.clear();
}

void Scrubber::Run() {
  const bool by_time = interval_ > absl::ZeroDuration();
  while (true) {
    Store* store = nullptr;
    std::shared_ptr<ScrubPace> pace;
    {
      MutexLock lock(mu_);
      while (!stopping_ && (store_ == nullptr || !(asked_ || (by_time && due_ <= ElapsedNow())))) {
        changed_.WaitFor(mu_, by_time && store_ != nullptr ? due_ - ElapsedNow() : absl::InfiniteDuration());
      }
      if (stopping_) return;
      asked_ = false;
      store = store_;
      pace = pace_ = std::make_shared<ScrubPace>(bytes_per_second_);
      figures_.running = true;
    }
    const absl::Duration start = ElapsedNow();
    const absl::StatusOr<ScrubResult> result = ScrubStore(*store, *pace);
    End(result, ElapsedNow() - start);
  }
}

void Scrubber::End(const absl::StatusOr<ScrubResult>& result, absl::Duration took) {
  MutexLock lock(mu_);
  pace_ = nullptr;
  figures_.running = false;
  changed_.SignalAll();
  // Stopped in the middle: what was due is due again.
  asked_ = asked_ || absl::IsCancelled(result.status());
  if (absl::IsCancelled(result.status())) return;
  due_ = ElapsedNow() + interval_;
  if (!result.ok()) {
    LogFor("scrub").error("scrub failed error=\"{}\"", ToStd(result.status().message()));
    return;
  }
  ++figures_.scrubs;
  figures_.last_end = ElapsedNow();
  figures_.last_duration = took;
  figures_.last_bytes = result->bytes;
  figures_.damage = result->damage;
  for (const std::string& damage : result->damage) LogFor("scrub").error("stored data is corrupt: {}", damage);
  LogFor("scrub").info("scrub ended files={} bytes={} damaged={} took={}", result->files, result->bytes,
                       result->damage.size(), penstock::FormatDuration(took));
}

}  // namespace penstock::broker
