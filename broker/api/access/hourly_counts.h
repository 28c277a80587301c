#ifndef PENSTOCK_BROKER_API_ACCESS_HOURLY_COUNTS_H_
#define PENSTOCK_BROKER_API_ACCESS_HOURLY_COUNTS_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/time/time.h"
#include "common/mutex.h"

namespace penstock::broker {

// Counters that are all reset an hour after the first increment. Thread-safe.
class HourlyCounts {
 public:
  // Returns the new count. `now` is monotonic.
  uint64_t Increment(const std::string& key, absl::Duration now) {
    const MutexLock lock(mu_);
    if (now >= reset_time_) {
      counts_.clear();
      reset_time_ = now + absl::Hours(1);
    }
    return ++counts_[key];
  }

 private:
  Mutex mu_;
  absl::Duration reset_time_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, uint64_t> counts_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_HOURLY_COUNTS_H_
