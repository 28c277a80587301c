#include "broker/core/tasks/watchers.h"

#include <algorithm>
#include <utility>

namespace penstock::broker {

void Watchers::Add(const WatchTaskCommand& command) {
  tasks_[command.ticket] = command.task;
  watchers_[command.task].push_back({command.ticket, command.only_end, command.until_failure});
}

void Watchers::Remove(Ticket ticket) {
  if (const auto subscriber = subscribers_.extract(ticket)) {
    subscribed_types_.erase({subscriber.mapped(), ticket});
    return;
  }
  auto found = tasks_.find(ticket);
  if (found == tasks_.end()) return;
  auto watchers = watchers_.find(found->second);
  std::erase_if(watchers->second, [&](const Watcher& watcher) { return watcher.ticket == ticket; });
  if (watchers->second.empty()) watchers_.erase(watchers);
  tasks_.erase(found);
}

void Watchers::Subscribe(Ticket ticket, QueueId queue, std::string type) {
  subscribers_[ticket] = queue;
  subscribed_types_[{queue, ticket}] = std::move(type);
}

void Watchers::Tell(QueueId queue, const TaskEvent& event) {
  auto it = subscribed_types_.lower_bound({queue, Ticket()});
  for (; it != subscribed_types_.end() && it->first.first == queue; ++it) {
    if (!it->second.empty() && it->second != event.type_name) continue;
    context_.effects.task_events.push_back(event);
    context_.effects.task_events.back().ticket = it->first.second;
  }
}

void Watchers::EndSubscriptions(QueueId queue, const absl::Status& status) {
  auto it = subscribed_types_.lower_bound({queue, Ticket()});
  for (; it != subscribed_types_.end() && it->first.first == queue; it = subscribed_types_.erase(it)) {
    context_.effects.watch_events.push_back({it->first.second, status, {}});
    subscribers_.erase(it->first.second);
  }
}

std::vector<TaskId> Watchers::Tasks() const {
  std::vector<TaskId> tasks;
  tasks.reserve(watchers_.size());
  for (const auto& [task, watchers] : watchers_) tasks.push_back(task);
  std::sort(tasks.begin(), tasks.end());
  return tasks;
}

void Watchers::Notify(const TaskSnapshot& snapshot) {
  auto found = watchers_.find(snapshot.task);
  if (found == watchers_.end()) return;
  const bool final = IsFinal(snapshot.state);
  for (const Watcher& watcher : found->second) {
    if (final || !watcher.only_end || (watcher.until_failure && snapshot.state != State::kRunning))
      context_.effects.watch_events.push_back({watcher.ticket, absl::OkStatus(), snapshot});
    if (final) tasks_.erase(watcher.ticket);
  }
  if (final) watchers_.erase(found);
}

void Watchers::Fail(TaskId task, const absl::Status& status) {
  auto found = watchers_.find(task);
  if (found == watchers_.end()) return;
  for (const Watcher& watcher : found->second) {
    context_.effects.watch_events.push_back({watcher.ticket, status, {}});
    tasks_.erase(watcher.ticket);
  }
  watchers_.erase(found);
}

}  // namespace penstock::broker
