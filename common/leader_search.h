#ifndef PENSTOCK_COMMON_LEADER_SEARCH_H_
#define PENSTOCK_COMMON_LEADER_SEARCH_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace penstock {

// The addresses in "a:7420, b:7420": commas, semicolons and blanks separate them. What gRPC takes as one target
// ("unix:...", "ipv4:a,b") stays one. InvalidArgument names one that has no port.
absl::StatusOr<std::vector<std::string>> SplitBrokers(std::string_view text);

// Which broker of a cluster a client calls next. With one address that never says NOT_LEADER it always stays there.
// No clock or network; one thread.
class LeaderSearch {
 public:
  struct Next {
    // A takeover takes a second, so the usual pauses between attempts are too long.
    absl::Duration pause_max = absl::InfiniteDuration();
    // Another broker may well answer at once: it is too early to tell anybody that there is none.
    bool untried = false;
  };

  // REQUIRES: there is at least one.
  explicit LeaderSearch(std::vector<std::string> listed) : listed_(std::move(listed)) {}

  const std::string& current() const { return detour_.empty() ? listed_[position_] : detour_; }
  // Grows with every move.
  uint64_t turn() const { return turn_; }
  bool in_cluster() const { return listed_.size() > 1 || was_refused_; }
  const std::vector<std::string>& listed() const { return listed_; }

  // A call that began at `turn` has found no leader. `leader`: as LeaderOf (status_details.h) gives it.
  Next OnFailure(uint64_t turn, const std::optional<std::string>& leader, absl::Duration now);

 private:
  void Move(const std::string& leader);

  const std::vector<std::string> listed_;
  size_t position_ = 0;
  std::string detour_;  // the leader that a broker has named; empty: none
  uint64_t turn_ = 0;
  bool was_refused_ = false;
  bool untried_ = false;
  // A streak is failures with little time between them.
  size_t streak_ = 0;
  absl::Duration streak_began_;
  absl::Duration failed_at_ = -absl::InfiniteDuration();
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_LEADER_SEARCH_H_
