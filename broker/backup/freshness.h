#ifndef PENSTOCK_BROKER_BACKUP_FRESHNESS_H_
#define PENSTOCK_BROKER_BACKUP_FRESHNESS_H_

#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/backup/standing.h"

namespace penstock::broker::backup {

// How recent the default backup set and its off-site copy are. Times are in Unix seconds; 0: there is none.
struct Freshness {
  int64_t complete = 0;            // the start of the newest complete backup, if it is current
  int64_t offsite = 0;             // the start of the last one that was copied, unless it is abandoned
  absl::Duration offsite_max_age;  // 0: no copy is expected
  std::string newest_name;         // of this broker's newest complete backup
  bool abandoned = false;          // whether that of any broker is abandoned

  // Takes the later times. Ignores those in the future, which would suppress backups and alerts.
  void Merge(int64_t other_complete, int64_t other_offsite);
  absl::Duration OffsiteAge() const;
  // For the status; empty unless an expected copy is missing or too old.
  std::string OffsiteProblem() const;
};

// What cannot be read counts as missing. `max_age` is the option backup.offsite_max_age.
Freshness ReadFreshness(const std::string& backup_dir, absl::Duration max_age,
                        absl::FunctionRef<Standing(const std::string& name)> standing_of);

// Tells penstock-offsite not to copy this backup.
absl::Status MarkAbandoned(const std::string& backup_dir, const std::string& name);
absl::Status UnmarkAbandoned(const std::string& backup_dir);

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_FRESHNESS_H_
