#include "broker/core/stats/collector.h"

#include <algorithm>
#include <string>

namespace penstock::broker::stats {

void Collector::Restore() {
  for (const auto& [name, queue] : state_.queues()) queue->stats.enqueued_reported = queue->counters.enqueued_total;
}

void Collector::Select(QueueState* queue, TypeId type) {
  MarkChanged(queue);
  auto found = index_.find(std::pair(queue->id, type));
  if (found == index_.end()) {
    const TypeId tracked = index_.size() < kTypesMax ? type : TypeId();
    found = index_.try_emplace(std::pair(queue->id, tracked), nullptr).first;
    if (found->second == nullptr) {
      types_.push_back({queue->name, std::string(state_.TypeName(tracked)), {}});
      found->second = &types_.back().tally;
    }
  }
  queue->stats.type = type;
  queue->stats.tally = found->second;
}

void Collector::Close(QueueState* queue) {
  const uint64_t total = queue->counters.enqueued_total;
  if (total > queue->stats.enqueued_reported)
    enqueued_.emplace_back(queue->name, total - queue->stats.enqueued_reported);
  queue->stats = {.enqueued_reported = total, .unsampled = queue->stats.unsampled};
}

Sample Collector::Take(Time now) {
  MarkBatch();
  for (const QueueId id : std::exchange(active_, {})) {
    if (QueueState* queue = state_.FindQueue(id)) Close(queue);
  }
  std::sort(enqueued_.begin(), enqueued_.end());
  Sample sample = {now, {}, std::exchange(enqueued_, {})};
  for (Sample::Type& type : types_) sample.types.push_back(std::move(type));
  types_.clear();
  index_.clear();
  return sample;
}

QueueId Collector::TakeUnsampled(QueueId after) {
  const auto next = unsampled_.upper_bound(after);
  if (next == unsampled_.end()) return {};
  const QueueId id = *next;
  unsampled_.erase(next);
  if (QueueState* queue = state_.FindQueue(id)) queue->stats.unsampled = false;
  return id;
}

}  // namespace penstock::broker::stats
