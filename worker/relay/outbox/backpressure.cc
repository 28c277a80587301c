#include "worker/relay/outbox/backpressure.h"

#include <algorithm>
#include <utility>

namespace penstock::relay::outbox {

std::vector<std::string> Backpressure::BeginPoll(absl::Duration now) {
  std::erase_if(queues_, [&](const auto& entry) {
    return !entry.second.paused && now > entry.second.resume_at + absl::Seconds(1);
  });
  // Otherwise two full queues could take turns at the head of the table and starve the rows behind them.
  const bool may_resume = !std::exchange(paused_in_last_poll_, false);
  std::vector<std::string> excluded;
  for (auto& [queue, limit] : queues_) {
    if (may_resume && now >= limit.resume_at) limit.paused = false;
    if (limit.paused) excluded.push_back(queue);
  }
  return excluded;
}

bool Backpressure::Pause(const std::string& queue, absl::Duration now, std::string blockage) {
  paused_in_last_poll_ = true;
  Limit& limit = queues_[queue];
  limit.paused = true;
  limit.blockage = std::move(blockage);
  limit.batch_rows = std::max<size_t>(limit.batch_rows / 2, 1);
  limit.backoff = std::clamp(limit.backoff * 2, absl::Milliseconds(10), absl::Seconds(1));
  limit.resume_at = now + limit.backoff;
  if (now < limit.log_at) return false;
  limit.log_at = now + absl::Minutes(1);
  return true;
}

void Backpressure::OnAccepted(const std::string& queue, size_t rows) {
  const auto found = queues_.find(queue);
  if (found == queues_.end()) return;
  found->second.backoff = absl::ZeroDuration();
  found->second.batch_rows = 2 * rows;
  found->second.blockage.clear();
}

size_t Backpressure::BatchRows(const std::string& queue) const {
  const auto found = queues_.find(queue);
  return found == queues_.end() ? kBatchRowsMax : found->second.batch_rows;
}

std::string Backpressure::Blockage() const {
  for (const auto& [queue, limit] : queues_) {
    if (!limit.blockage.empty()) return limit.blockage;
  }
  return "";
}

}  // namespace penstock::relay::outbox
