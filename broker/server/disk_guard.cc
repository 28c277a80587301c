#include "broker/server/disk_guard.h"

#include <algorithm>
#include <utility>

#include "common/clock.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// When callers are told to come again: after others have freed space, or the broker has.
constexpr absl::Duration kByOthers = absl::Seconds(30);
constexpr absl::Duration kByItself = absl::Seconds(1);
// How often the store's files are looked at.
constexpr absl::Duration kPause = absl::Seconds(5);
constexpr absl::Duration kPauseWhenShort = absl::Seconds(1);

}  // namespace

DiskGuard::DiskGuard(const std::string& folder, const BrokerOptions& options)
    : folder_(folder),
      options_(options),
      ballast_(folder, options.DiskBallast()),
      thread_([this] { TakeBackSpace(); }) {}

void DiskGuard::Stop() {
  SetStore(nullptr);
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.SignalAll();
  if (thread_.joinable()) thread_.join();
}

void DiskGuard::SetStore(Store* store) {
  std::shared_ptr<Reclaimer> next = store == nullptr ? nullptr : std::make_shared<Reclaimer>(*store);
  MutexLock lock(mu_);
  if (reclaimer_ != nullptr) reclaimer_->Stop();
  while (working_) changed_.Wait(mu_);
  reclaimer_ = std::move(next);
  changed_.SignalAll();
}

void DiskGuard::TakeBackSpace() {
  while (true) {
    std::shared_ptr<Reclaimer> reclaimer;
    DiskState disk;
    {
      MutexLock lock(mu_);
      while (!stopping_ && (reclaimer_ == nullptr || next_ > ElapsedNow())) {
        changed_.WaitFor(mu_, reclaimer_ == nullptr ? absl::InfiniteDuration() : next_ - ElapsedNow());
      }
      if (stopping_) return;
      working_ = true;
      reclaimer = reclaimer_;
      disk = disk_;
    }
    reclaimer->Work(ElapsedNow(), disk);
    MutexLock lock(mu_);
    working_ = false;
    next_ = ElapsedNow() + (disk_.is_short ? kPauseWhenShort : kPause);
    changed_.SignalAll();
  }
}

uint64_t DiskGuard::DeadBytes() const {
  std::shared_ptr<Reclaimer> reclaimer;
  {
    MutexLock lock(mu_);
    reclaimer = reclaimer_;
  }
  return reclaimer == nullptr ? 0 : reclaimer->dead_bytes();
}

absl::Status DiskGuard::Judge(const Store::Health& health, DiskSpace* space) {
  if (auto read = GetDiskSpace(folder_); read.ok()) *space = *read;
  const bool known = space->total > 0;
  const bool full = absl::IsResourceExhausted(health.status);
  const uint64_t watermark = options_.DiskWatermark(space->total);
  // Before the watermark is reached, so that mostly nobody has to be refused.
  const bool is_short = full || ballast_.spent() || (known && space->free < watermark + watermark / 8);
  const uint64_t reserve = ballast_.kept_bytes();
  {
    MutexLock lock(mu_);
    if (is_short && !disk_.is_short) next_ = ElapsedNow();
    disk_ = {known ? space->free : UINT64_MAX, is_short, reserve};
  }
  changed_.SignalAll();
  if (full) {
    // A write in the background found no room: RocksDB tries it again by itself.
    MakeRoom();
  } else if (known && ballast_.Keep(*space, watermark)) {
    space->free -= std::min(space->free, ballast_.kept_bytes());
  }
  // To know what is dead takes a look at all files.
  const uint64_t dead = known && space->free < watermark ? DeadBytes() : 0;
  if (known && !HasRoom(space->free, watermark, dead)) {
    const bool by_itself = space->free + dead >= watermark;
    return LimitReached("disk.watermark",
                        fmt::format("the disk of {} has {} free, less than the watermark of {}; {}", folder_,
                                    FormatSize(space->free), FormatSize(watermark),
                                    by_itself ? "space used by finished tasks is being reclaimed" : "free some space"),
                        by_itself ? kByItself : kByOthers);
  }
  if (full) return LimitReached("disk.watermark", "the disk is full; free some space", kByOthers);
  if (ballast_.spent()) {
    return LimitReached("disk.watermark",
                        fmt::format("the disk of {} was full and has {} free, which is reserved for finishing tasks; "
                                    "free some space until it has {}",
                                    folder_, FormatSize(space->free), FormatSize(ballast_.NeededFree(watermark))),
                        kByOthers);
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker
