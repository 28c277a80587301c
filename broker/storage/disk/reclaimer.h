#ifndef PENSTOCK_BROKER_STORAGE_DISK_RECLAIMER_H_
#define PENSTOCK_BROKER_STORAGE_DISK_RECLAIMER_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "absl/time/time.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/reclaim_plan.h"

namespace penstock::broker {

// Takes back the space of what was deleted from a store on disk, and keeps its files few: looks at the figures, and
// does what reclaim_plan.h decides. One thread works; any may stop it and ask.
class Reclaimer {
 public:
  // REQUIRES: `store` is on disk (DatabaseOf), and stays open.
  explicit Reclaimer(Store& store) : store_(ViewOf(store)) {}

  // Does what is due at the elapsed time `now`, which is mostly nothing, and returns when that is done, or soon after
  // Stop. What fails is left to the store, whose commits tell of it.
  void Work(absl::Duration now, const DiskState& disk);
  // For good.
  void Stop() { stopped_.store(true); }

  // About what compactions will free, as of the last look. The first look is made by whoever needs it first; it reads a
  // little of every file.
  uint64_t dead_bytes() {
    std::call_once(first_look_, [this] { LookAtAll({}); });
    return dead_bytes_.load();
  }

 private:
  struct Counts {
    uint64_t entries = 0;
    uint64_t deletions = 0;
  };
  struct FamilyState {
    std::map<std::string, Counts> counts;  // of its files, by name
    absl::Duration waits_since;            // for its next rewrite
    absl::Duration next_trial;
    absl::Duration trial_pause;
  };
  using Files = std::array<FamilyFiles, kFamilyCount>;

  FamilyFiles Look(size_t family);
  // Notes what will be freed, too.
  Files LookAtAll(const DiskState& disk);
  bool FlushIfTime(const Files& files, absl::Duration now, const DiskState& disk);
  // Whether files have changed.
  bool RewriteIfWorthIt(size_t family, const FamilyFiles& files, absl::Duration now, const DiskState& disk);
  // While space is short: attempts a rewrite for which the estimate finds no room.
  bool TryRewrite(size_t family, const FamilyFiles& files, absl::Duration now, const DiskState& disk);

  const RocksDbView store_;
  std::atomic<bool> stopped_ = false;
  std::atomic<uint64_t> dead_bytes_ = 0;
  std::once_flag first_look_;

  bool begun_ = false;
  std::array<FamilyState, kFamilyCount> families_;
  std::array<uint64_t, kFamilyCount> flushed_deletions_ = {};  // of the store's, when memtables were last written out
  uint64_t oldest_log_ = 0;
  absl::Duration oldest_log_since_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_RECLAIMER_H_
