#include "worker/run_queue.h"

#include <algorithm>
#include <utility>

namespace penstock {

RunQueue::RunQueue(const std::map<std::string, BatchOptions>& batches) : lines_(1) {
  for (const auto& [type, options] : batches) {
    batches_[type] = lines_.size();
    lines_.push_back({static_cast<size_t>(options.max_size), options.max_wait, {}});
  }
}

void RunQueue::Add(TaskDelivery task, absl::Duration now) {
  const auto found = batches_.find(task.type);
  lines_[found == batches_.end() ? 0 : found->second].waiting.push_back({std::move(task), next_order_++, now});
  ++size_;
}

absl::Duration RunQueue::Line::DueAt() const {
  const absl::Duration waited = waiting.front().since + max_wait;
  return waiting.size() < max_size ? waited : std::min(waited, waiting[max_size - 1].since);
}

size_t RunQueue::Line::CountNow(int free_slots, absl::Duration now) const {
  const size_t size = std::min(waiting.size(), max_size);
  const auto free = static_cast<size_t>(std::max(free_slots, 0));
  if (free >= size) return size;
  return now >= DueAt() + max_wait ? free : 0;
}

const RunQueue::Line* RunQueue::Next(absl::Duration now) const {
  const Line* next = nullptr;
  for (const Line& line : lines_) {
    if (line.waiting.empty() || line.DueAt() > now) continue;
    if (next == nullptr || line.waiting.front().order < next->waiting.front().order) next = &line;
  }
  return next;
}

void RunQueue::Take(int free_slots, absl::Duration now, std::vector<TaskDelivery>* tasks) {
  const Line* const next = Next(now);
  if (next == nullptr) return;
  std::deque<Waiting>& waiting = lines_[static_cast<size_t>(next - lines_.data())].waiting;
  for (size_t count = next->CountNow(free_slots, now); count > 0; --count) {
    tasks->push_back(std::move(waiting.front().task));
    waiting.pop_front();
    --size_;
  }
}

bool RunQueue::Ready(int free_slots, absl::Duration now) const {
  const Line* const next = Next(now);
  return next != nullptr && next->CountNow(free_slots, now) > 0;
}

absl::Duration RunQueue::NextDue(int free_slots, absl::Duration now) const {
  absl::Duration due = absl::InfiniteDuration();
  if (free_slots <= 0) return due;
  // Who waits for slots makes those behind it wait, too; who is not due yet may be older than it.
  if (const Line* const next = Next(now); next != nullptr) due = next->DueAt() + next->max_wait;
  for (const Line& line : lines_) {
    if (!line.waiting.empty() && line.DueAt() > now) due = std::min(due, line.DueAt());
  }
  return due;
}

void RunQueue::Clear() {
  for (Line& line : lines_) line.waiting.clear();
  size_ = 0;
}

}  // namespace penstock
