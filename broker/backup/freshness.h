#ifndef PENSTOCK_BROKER_BACKUP_FRESHNESS_H_
#define PENSTOCK_BROKER_BACKUP_FRESHNESS_H_

#include <cstdint>
#include <string>

#include "absl/time/time.h"

namespace penstock::broker::backup {

// How recent the default backup set and its off-site copy are. Times are in Unix seconds; 0: there is none.
struct Freshness {
  int64_t complete = 0;            // the start of the newest complete backup
  int64_t offsite = 0;             // the same, among those that were copied
  absl::Duration offsite_max_age;  // 0: no copy is expected

  // Takes the later times. Ignores those in the future, which would suppress backups and alerts.
  void Merge(int64_t other_complete, int64_t other_offsite);
  absl::Duration OffsiteAge() const;
  // For the status; empty unless an expected copy is missing or too old.
  std::string OffsiteProblem() const;
};

// What cannot be read counts as missing. `max_age` is the option backup.offsite_max_age.
Freshness ReadFreshness(const std::string& backup_dir, absl::Duration max_age);

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_FRESHNESS_H_
