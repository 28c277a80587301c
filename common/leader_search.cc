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

}  // namespace

absl::StatusOr<std::vector<std::string>> SplitBrokers(std::string_view text) {
  for (const std::string_view scheme : {"unix:", "unix-abstract:", "ipv4:", "ipv6:"}) {
    if (text.starts_with(scheme)) return std::vector{std::string(text)};
  }
  std::vector<std::string> brokers;
  for (const absl::string_view one : absl::StrSplit(ToAbsl(text), absl::ByAnyChar(",; \t\r\n"), absl::SkipEmpty())) {
    if (std::find(brokers.begin(), brokers.end(), one) == brokers.end()) brokers.emplace_back(one);
  }
  constexpr std::string_view kValid = "write host:port, for instance localhost:7420";
  if (brokers.empty()) return absl::InvalidArgumentError(ToAbsl(kValid));
  for (const std::string& broker : brokers) {
    if (broker.find(':') != std::string::npos) continue;
    return absl::InvalidArgumentError(brokers.size() == 1 ? std::string(kValid)
                                                          : fmt::format("'{}' has no port; {}", broker, kValid));
  }
  return brokers;
}

LeaderSearch::Next LeaderSearch::OnFailure(uint64_t turn, const std::optional<std::string>& leader,
                                           absl::Duration now) {
  was_refused_ |= leader.has_value();
  if (!in_cluster()) return {};
  if (now - std::exchange(failed_at_, now) > kStreakEnds) {
    streak_ = 0;
    streak_began_ = now;
  }
  if (turn == turn_) Move(leader.value_or(""));
  return {std::clamp((now - streak_began_) / 16, absl::Milliseconds(10), absl::Seconds(1)), untried_};
}

void LeaderSearch::Move(const std::string& leader) {
  ++turn_;
  ++streak_;
  const std::string failed = current();
  const bool is_listed = std::find(listed_.begin(), listed_.end(), leader) != listed_.end();
  // The list may have an unlisted leader under a name that is reachable, and that fits its certificate.
  const bool follows = !leader.empty() && leader != failed && (is_listed || streak_ >= listed_.size());
  detour_ = follows ? leader : "";
  untried_ = follows || streak_ < listed_.size();
  if (follows) return;
  // A detour leaves the position, so that a broker that names a dead leader hides none of the others.
  position_ = (position_ + 1) % listed_.size();
  if (listed_[position_] == failed) position_ = (position_ + 1) % listed_.size();
}

}  // namespace penstock
