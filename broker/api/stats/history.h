#ifndef PENSTOCK_BROKER_API_STATS_HISTORY_H_
#define PENSTOCK_BROKER_API_STATS_HISTORY_H_

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "broker/api/stats/interval.h"
#include "broker/core/command.h"
#include "broker/storage/keys.h"
#include "broker/storage/store.h"

namespace penstock::broker::stats {

struct Tier {
  Span step;
  Span retention;
};
inline constexpr Span kRetention = 7 * 24 * kHour;
// Part of the storage format. The longest retention comes first, and is saved first.
inline constexpr std::array<Tier, 4> kTiers = {
    {{kHour, kRetention}, {10 * kMinute, 24 * kHour}, {kMinute, 3 * kHour}, {10 * kSecond, 15 * kMinute}}};

// A round-robin database of intervals. Every sample counts in each tier, and each tier is a ring of slots with one
// stored record per slot. New intervals overwrite expired ones, so there are at most 586 records and nothing to delete.
// An interval exists if a broker was recording during it; a missing one is a gap.
//
// All times are partition time, which a change of the wall clock does not affect. Not thread-safe.
class History {
 public:
  struct Slot {
    Time time = 0;
    std::shared_ptr<const std::string> interval;  // encoded
  };
  struct Excerpt {
    Time start = 0;
    Time end = 0;
    Span step = 0;
    std::vector<Slot> slots;  // oldest first, each with the start of its step
    bool incomplete = false;  // a record was unreadable
  };

  // Call once, before Add. After an error, the history has all the records that could be read.
  absl::Status Load(const StoreReader& store, const Keys& keys);

  void Add(Sample sample, const Backlogs* backlogs, const TenantOf& tenant_of = nullptr);
  // Reads the finest tier that reaches back to `start`. REQUIRES: start < end <= now.
  Excerpt Read(Time start, Time end, Time now);

  // Returns changed records until they reach `bytes_max`. If the save fails, the next one returns them again.
  std::vector<PutRecordsCommand::Record> BeginSave(size_t bytes_max);
  void EndSave(bool succeeded);
  // After BeginSave: whether it left records out.
  bool has_unsaved() const { return !unsaved_.empty(); }
  // Whether any task was ever recorded.
  bool has_data() const { return has_data_; }

 private:
  struct OpenInterval {
    Time time = kNever;
    Interval interval;
    bool changed = false;  // since Seal
  };

  const Slot* Find(size_t tier, Time time) const;
  void Open(size_t tier, Time time);
  // Encodes the open interval into its slot.
  void Seal(size_t tier);

  std::array<OpenInterval, kTiers.size()> open_;
  // By slot number.
  std::map<uint32_t, Slot> slots_;
  std::set<uint32_t> unsaved_;
  std::set<uint32_t> saving_;
  std::set<uint32_t> corrupt_;
  bool load_failed_ = false;
  bool has_data_ = false;
};

}  // namespace penstock::broker::stats

#endif  // PENSTOCK_BROKER_API_STATS_HISTORY_H_
