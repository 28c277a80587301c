#include "broker/engine/partition_clock.h"

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <string>

#include "broker/storage/applied.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "common/logging.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/units.h"

namespace penstock::broker {
namespace {

std::string Ahead(Span by) {
  return penstock::FormatDuration(ToDuration(std::abs(by))) + (by > 0 ? " ahead" : " back");
}

}  // namespace

PartitionClock::PartitionClock(const Clock& machine, uint64_t boot) : machine_(machine), boot_(boot) {
  const Now now = machine_.Read();
  base_ = ToMicros(now.wall) - ToMicros(now.elapsed);
}

absl::Status PartitionClock::Start(const StoreReader& store, uint8_t partition) {
  if (started_) return absl::OkStatus();
  ASSIGN_OR_RETURN(const Applied applied, ReadApplied(store, partition));
  ASSIGN_OR_RETURN(const ClockNote note, ReadClockNote(store, partition));
  Start(applied.time_micros, note);
  return absl::OkStatus();
}

void PartitionClock::Start(Time stored, const ClockNote& note) {
  const Now now = machine_.Read();
  const Span elapsed = ToMicros(now.elapsed);
  const bool same_boot = boot_ != 0 && note.boot == boot_;
  const Time reckoned = same_boot ? note.base + elapsed : ToMicros(now.wall) - note.offset;
  if (reckoned < stored) {
    LogFor("engine").warn("the system clock is behind the stored time by={}; continuing from the stored time",
                          penstock::FormatDuration(ToDuration(stored - reckoned)));
  }
  base_ = std::max(reckoned, stored) - elapsed;
  offset_ = note.offset;
  started_ = true;
}

bool PartitionClock::Look() {
  const Now now = machine_.Read();
  const Span elapsed = ToMicros(now.elapsed);
  Span ahead = ToMicros(now.wall) - (base_ + elapsed + offset_);
  if (std::abs(ahead) <= kSame) ahead = 0;
  bool leapt = false, back = false, followed = false;
  {
    MutexLock lock(mu_);
    leapt = ahead != 0 && (!leapt_at_ || std::abs(ahead - ahead_) > kSame);
    back = ahead == 0 && leapt_at_.has_value();
    if (leapt) leapt_at_ = elapsed;
    followed = ahead != 0 && elapsed - *leapt_at_ >= kHold;
    ahead_ = followed ? 0 : ahead;
    if (back || followed) leapt_at_.reset();
    if (followed) {
      offset_ += ahead;
      set_by_ = ahead;
      set_at_ = elapsed;
      ++times_set_;
    }
  }
  if (leapt) LogFor("engine").warn("the system clock jumped by=\"{}\"", Ahead(ahead));
  if (back) LogFor("engine").info("the system clock is correct again");
  if (followed) {
    LogFor("engine").warn(
        "the system clock was set by=\"{}\"; schedules and run times follow it, durations are unaffected",
        Ahead(ahead));
  }
  return followed;
}

Now PartitionClock::Read() const {
  Now now = ReadPartition();
  now.wall += ToDuration(offset_);
  return now;
}

Now PartitionClock::ReadPartition() const {
  Now now = machine_.Read();
  now.wall = ToTime(base_) + now.elapsed;
  return now;
}

ClockFigures PartitionClock::figures() const {
  const Span elapsed = ToMicros(machine_.Read().elapsed);
  MutexLock lock(mu_);
  return {ToDuration(ahead_), ToDuration(set_by_), ToDuration(elapsed - set_at_), times_set_};
}

uint64_t ReadBoot() {
  std::ifstream file("/proc/sys/kernel/random/boot_id");
  std::string id;
  return std::getline(file, id) ? NameHash(id) : 0;
}

}  // namespace penstock::broker
