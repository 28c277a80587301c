#include "broker/rpc/guard/unfinished_budget.h"

#include <algorithm>

namespace penstock::broker {
namespace {

// Of the memory: so much growth is worth a look, and so much in use is nearly all.
constexpr uint64_t kGrowthPart = 16;
constexpr double kShort = 0.75;
// While memory is short, requests that are not whole are what is given up first. The headers of a few calls, and what
// HTTP/2 lets each call send that the broker does not read just then.
constexpr uint64_t kAllowedWhileShort = 64 << 10;
// What clients send beside requests: pings, and room for answers.
constexpr double kOthersPerSecond = 64 << 10;

}  // namespace

bool UnfinishedBudget::Due(uint64_t resident) {
  lowest_ = std::min(lowest_, resident);
  short_ = memory_max_ > 0 && static_cast<double>(resident) > kShort * static_cast<double>(memory_max_);
  if (memory_max_ == 0 || resident - lowest_ < memory_max_ / kGrowthPart) return false;
  lowest_ = resident;
  return true;
}

uint64_t UnfinishedBudget::Allowed(const Seen& seen, uint64_t open_calls, absl::Duration now) const {
  const uint64_t requests = (short_ ? kAllowedWhileShort : message_max_) * (open_calls + 1);
  const absl::Duration time = std::max(now - seen.at, absl::ZeroDuration());
  return seen.read + requests + static_cast<uint64_t>(kOthersPerSecond * absl::ToDoubleSeconds(time));
}

std::vector<ino_t> UnfinishedBudget::Doubtful(const std::map<ino_t, uint64_t>& read, absl::Duration now) {
  std::erase_if(seen_, [&](const auto& seen) { return !read.contains(seen.first); });
  std::vector<ino_t> doubtful;
  for (const auto& [connection, bytes] : read) {
    const auto found = seen_.find(connection);
    if (bytes > Allowed(found != seen_.end() ? found->second : Seen(), 0, now)) doubtful.push_back(connection);
  }
  return doubtful;
}

bool UnfinishedBudget::Exceeded(ino_t connection, uint64_t read, const CallsOfConnection& calls, absl::Duration now) {
  Seen& seen = seen_[connection];
  const bool much = calls.requests == seen.requests && read > Allowed(seen, calls.held, now);
  // One that is shut sends no more.
  if (much || calls.requests != seen.requests) seen = {read, calls.requests, now};
  return much;
}

}  // namespace penstock::broker
