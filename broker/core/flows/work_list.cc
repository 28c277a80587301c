#include "broker/core/flows/work_list.h"

namespace penstock::broker::flows {

absl::Status WorkList::Restore() {
  return context_.commit.Scan(Family::kIndex, context_.keys.First('W'), context_.keys.Past('W'),
                              [this](std::string_view key, std::string_view value) {
                                const TaskId task(Decoder(key.substr(2)).Big64());
                                const bool recheck = value != SealValue(key, "");
                                entries_[task] = {.ready = true, .recheck = recheck, .stored = recheck};
                                ready_.push_back(task);
                                return true;
                              });
}

void WorkList::Add(TaskId task) {
  if (std::exchange(entries_[task].ready, true)) return;
  ready_.push_back(task);
  changed_.push_back(task);
}

void WorkList::AddAfter(Span delay, TaskId task) {
  if (!std::exchange(entries_[task].delayed, true)) delayed_.insert({context_.now.wall + delay, task});
  changed_.push_back(task);
}

void WorkList::RecheckLater(TaskId task) {
  entries_[task].recheck = true;
  AddAfter(kMinute, task);
}

std::optional<WorkList::Item> WorkList::Take() {
  if (!delayed_.empty() && delayed_.begin()->first <= context_.now.wall) {
    const TaskId due = delayed_.begin()->second;
    delayed_.erase(delayed_.begin());
    entries_[due].delayed = false;
    Add(due);
  }
  if (ready_.empty()) return std::nullopt;
  const TaskId task = ready_.front();
  ready_.pop_front();
  changed_.push_back(task);
  Entry& entry = entries_[task];
  entry.ready = false;
  return Item{task, std::exchange(entry.recheck, false)};
}

void WorkList::Flush() {
  for (const TaskId task : changed_) {
    const auto found = entries_.find(task);
    if (found == entries_.end()) continue;
    Entry& entry = found->second;
    if (!entry.ready && !entry.delayed) {
      if (entry.stored.has_value()) context_.commit.Delete(Family::kIndex, context_.keys.JournalWork(task));
      entries_.erase(found);
    } else if (std::exchange(entry.stored, entry.recheck) != entry.recheck) {
      const std::string key = context_.keys.JournalWork(task);
      context_.commit.Put(Family::kIndex, key, SealValue(key, entry.recheck ? kRecheck : ""));
    }
  }
  changed_.clear();
}

}  // namespace penstock::broker::flows
