#include "broker/core/output/readers.h"

#include <memory>

namespace penstock::broker::output {

bool Readers::Has(TaskId task) const {
  const auto first = by_task_.lower_bound({task, Ticket()});
  return first != by_task_.end() && first->first == task;
}

void Readers::Add(Ticket ticket, TaskId task) {
  tasks_[ticket] = task;
  by_task_.insert({task, ticket});
}

std::optional<TaskId> Readers::Remove(Ticket ticket) {
  const auto reader = tasks_.extract(ticket);
  if (reader.empty()) return std::nullopt;
  by_task_.erase({reader.mapped(), ticket});
  return Has(reader.mapped()) ? std::nullopt : std::optional(reader.mapped());
}

void Readers::Publish(TaskId task, const Chunk& chunk) {
  if (!Has(task)) return;
  const auto entries = std::make_shared<Entries>();
  entries->reserve(chunk.entries().size());
  uint64_t position = PositionBefore(chunk);
  for (const Chunk::Entry& entry : chunk.entries()) entries->push_back(DecodeEntry(++position, entry));
  for (auto it = by_task_.lower_bound({task, Ticket()}); it != by_task_.end() && it->first == task; ++it) {
    WatchEvent& event = context_.effects.watch_events.emplace_back();
    event.ticket = it->second;
    event.output = entries;
  }
}

void Readers::Fail(TaskId task, const absl::Status& status) {
  auto it = by_task_.lower_bound({task, Ticket()});
  for (; it != by_task_.end() && it->first == task; it = by_task_.erase(it)) {
    context_.effects.watch_events.push_back({it->second, status, {}});
    watchers_.Remove(it->second);
    tasks_.erase(it->second);
  }
}

}  // namespace penstock::broker::output
