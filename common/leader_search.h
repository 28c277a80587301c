#ifndef PENSTOCK_COMMON_LEADER_SEARCH_H_
#define PENSTOCK_COMMON_LEADER_SEARCH_H_

#include <cstdint>
#include <map>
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
  // `connect_failed`: no connection to the broker could be established.
  Next OnFailure(uint64_t turn, const std::optional<std::string>& leader, absl::Duration now,
                 bool connect_failed = false);
  // A follower has forwarded a call that began at `turn` to `leader`. Moves there if that is a listed address.
  void OnLeaderHint(uint64_t turn, const std::string& leader, absl::Duration now);
  // A follower has forwarded a bidirectional stream.
  void OnStreamForwarded(absl::Duration now);

  // The named leaders that recently proved unreachable. Followers should forward streams to these, and only to these:
  // a leader may be unreachable because it has died, and its successor should be called directly.
  std::vector<std::string> UnreachableLeaders(absl::Duration now) const;
  // An unlisted leader was alive but unreachable, so followers should forward streams to any leader.
  bool behind_balancer() const { return behind_balancer_; }

 private:
  bool IsListed(const std::string& broker) const;
  // Returns whether that is news.
  bool MarkUnreachable(const std::string& leader, absl::Duration now);
  void Move(const std::string& leader);

  const std::vector<std::string> listed_;
  size_t position_ = 0;
  std::string detour_;  // the leader that a broker has named; empty: none
  uint64_t turn_ = 0;
  bool was_refused_ = false;
  bool untried_ = false;
  std::map<std::string, absl::Duration> unreachable_at_;
  bool behind_balancer_ = false;
  // A streak is failures with little time between them.
  size_t streak_ = 0;
  absl::Duration streak_began_;
  absl::Duration failed_at_ = -absl::InfiniteDuration();
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_LEADER_SEARCH_H_
