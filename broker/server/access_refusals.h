#ifndef PENSTOCK_BROKER_SERVER_ACCESS_REFUSALS_H_
#define PENSTOCK_BROKER_SERVER_ACCESS_REFUSALS_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "absl/time/time.h"
#include "broker/api/access/withhold_cluster.h"
#include "common/mutex.h"

namespace penstock::broker {

// Counts and logs the calls that access control rejects. Callers cannot make it grow or log without bound. Any thread.
class AccessRefusals {
 public:
  static constexpr std::string_view kNoticePrefix = kDeniedCallsPhrase;

  struct Key {
    std::string principal;  // empty: unknown
    std::string reason;
    friend auto operator<=>(const Key&, const Key&) = default;
  };

  // `now` is elapsed time.
  void Add(Key key, const std::string& address, std::string_view method, std::string_view error, absl::Duration now);
  std::map<Key, uint64_t> Totals() const;
  // Names the callers that were rejected recently; empty: none were.
  std::string Notice(absl::Duration now) const;

 private:
  struct Tally {
    uint64_t total = 0;
    std::string address;  // of the last call
    absl::Duration last = -absl::InfiniteDuration();
    absl::Duration logged = -absl::InfiniteDuration();
  };

  mutable Mutex mu_;
  std::map<Key, Tally> tallies_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_ACCESS_REFUSALS_H_
