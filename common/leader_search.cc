#include "common/leader_search.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_split.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock {
namespace {

// Longer than an attempt to connect and the longest pause together.
constexpr absl::Duration kStreakEnds = absl::Seconds(3);
// After a leader has proved unreachable: how long new streams ask for forwarding, and how long hints to it are ignored.
constexpr absl::Duration kRequestForwardingFor = absl::Seconds(5);
constexpr absl::Duration kIgnoreHintsFor = absl::Minutes(1);
// If no follower forwards for so long, the named leader is tried again.
constexpr absl::Duration kBalancerTimeout = absl::Seconds(3);

}  // namespace

absl::StatusOr<std::vector<std::string>> SplitBrokers(std::string_view text) {
  for (const std::string_view scheme : {"unix:", "unix-abstract:", "ipv4:", "ipv6:"}) {
    if (text.starts_with(scheme)) return std::vector{std::string(text)};
  }
  std::vector<std::string> brokers;
  for (const absl::string_view one : absl::StrSplit(ToAbsl(text), absl::ByAnyChar(",; \t\r\n"), absl::SkipEmpty())) {
    if (std::find(brokers.begin(), brokers.end(), one) == brokers.end()) brokers.emplace_back(one);
  }
  constexpr std::string_view kValid = "expected host:port, such as localhost:7420";
  if (brokers.empty()) return absl::InvalidArgumentError(ToAbsl(kValid));
  for (const std::string& broker : brokers) {
    if (broker.find(':') != std::string::npos) continue;
    return absl::InvalidArgumentError(brokers.size() == 1 ? std::string(kValid)
                                                          : fmt::format("'{}' has no port; {}", broker, kValid));
  }
  return brokers;
}

LeaderSearch::Next LeaderSearch::OnFailure(uint64_t turn, const std::optional<std::string>& leader, absl::Duration now,
                                           bool connect_failed) {
  was_refused_ |= leader.has_value();
  if (!in_cluster()) return {};
  if (now - std::exchange(failed_at_, now) > kStreakEnds) {
    streak_ = 0;
    streak_began_ = now;
  }
  if (turn == turn_) {
    // A follower that names the address that was called shares that address with the leader.
    const bool unreachable = leader ? *leader == current() : !detour_.empty() && (connect_failed || streak_ > 0);
    if (leader && !unreachable) unreachable_at_.erase(current());
    const bool forwarding_untried = unreachable && MarkUnreachable(current(), now);
    if (leader && !leader->empty() && now - streak_began_ > kBalancerTimeout) behind_balancer_ = false;
    Move(leader.value_or(""));
    untried_ |= forwarding_untried;
  }
  return {std::clamp((now - streak_began_) / 16, absl::Milliseconds(10), absl::Seconds(1)), untried_};
}

void LeaderSearch::OnLeaderHint(uint64_t turn, const std::string& leader, absl::Duration now) {
  if (turn != turn_ || leader == current() || !IsListed(leader)) return;
  const auto failed = unreachable_at_.find(leader);
  if (failed != unreachable_at_.end() && now - failed->second < kIgnoreHintsFor) return;
  ++turn_;
  detour_ = leader;
}

void LeaderSearch::OnStreamForwarded(absl::Duration now) {
  for (const std::string& leader : UnreachableLeaders(now)) behind_balancer_ |= !IsListed(leader);
}

std::vector<std::string> LeaderSearch::UnreachableLeaders(absl::Duration now) const {
  std::vector<std::string> leaders;
  for (const auto& [leader, failed_at] : unreachable_at_) {
    if (now - failed_at < kRequestForwardingFor) leaders.push_back(leader);
  }
  return leaders;
}

bool LeaderSearch::IsListed(const std::string& broker) const {
  return std::find(listed_.begin(), listed_.end(), broker) != listed_.end();
}

bool LeaderSearch::MarkUnreachable(const std::string& leader, absl::Duration now) {
  std::erase_if(unreachable_at_, [now](const auto& entry) { return now - entry.second >= kIgnoreHintsFor; });
  const auto [entry, is_new] = unreachable_at_.try_emplace(leader, now);
  return is_new || now - std::exchange(entry->second, now) >= kRequestForwardingFor;
}

void LeaderSearch::Move(const std::string& leader) {
  ++turn_;
  ++streak_;
  const std::string failed = current();
  // The list may have an unlisted leader under a name that is reachable, and that fits its certificate.
  const bool follows =
      !leader.empty() && leader != failed && (IsListed(leader) || (streak_ >= listed_.size() && !behind_balancer_));
  detour_ = follows ? leader : "";
  untried_ = follows || streak_ < listed_.size();
  if (follows) return;
  // A detour leaves the position, so that a broker that names a dead leader hides none of the others.
  position_ = (position_ + 1) % listed_.size();
  if (listed_[position_] == failed) position_ = (position_ + 1) % listed_.size();
}

}  // namespace penstock
