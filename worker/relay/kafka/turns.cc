#include "worker/relay/kafka/turns.h"

#include <algorithm>
#include <utility>

#include "worker/relay/kafka/handle.h"

namespace penstock::relay::kafka {

void Turns::CountRecord(int32_t partition, size_t bytes) {
  unserved_.erase(partition);
  bytes_ += bytes;
}

void Turns::SetBacklog(Ends backlog) {
  // A change of turns discards the prefetched records, so it must be rare.
  if (bytes_ >= 2 * kQueueBytes) backlog_ = std::move(backlog);
}

std::optional<Positions> Turns::Next(const Positions& positions) {
  const bool was_restricted = !selected_.empty();
  if (backlog_) {
    selected_ = *backlog_;
    std::erase_if(selected_, [this](const auto& end) { return !unserved_.contains(end.first); });
    if (selected_.empty()) {
      unserved_.clear();
      for (const auto& [partition, end] : *backlog_) unserved_.insert(partition);
    }
    backlog_.reset();
    bytes_ = 0;
    if (!was_restricted && selected_.empty()) return std::nullopt;
  } else {
    const auto has_records = [&](const auto& end) { return positions.at(end.first).next < end.second; };
    if (!was_restricted || std::any_of(selected_.begin(), selected_.end(), has_records)) return std::nullopt;
    selected_.clear();
  }
  Positions next = positions;
  if (!selected_.empty()) std::erase_if(next, [this](const auto& entry) { return !selected_.contains(entry.first); });
  return next;
}

}  // namespace penstock::relay::kafka
