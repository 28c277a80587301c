#include "broker/api/bulk/key_order.h"

#include <algorithm>
#include <set>
#include <string_view>

#include "common/name_hash.h"

namespace penstock::broker {

void KeyOrder::Sort(std::vector<v1::Task>* page) {
  std::set<std::string_view> keys;
  const auto repeats_key = [&](const v1::Task& task) {
    return !task.spec().key().empty() && !keys.insert(task.spec().key()).second;
  };
  if (std::none_of(page->begin(), page->end(), repeats_key)) return;
  std::sort(page->begin(), page->end(), [](const v1::Task& a, const v1::Task& b) { return a.task_id() < b.task_id(); });
}

bool KeyOrder::Add(TaskId id, const v1::Task& task) {
  constexpr size_t kMaxKeys = 100'000;
  if (task.spec().key().empty()) return true;
  if (latest_.size() == kMaxKeys) latest_.clear();
  TaskId& latest = latest_[NameHash(task.spec().key())];
  latest = std::max(latest, id);
  return latest == id;
}

}  // namespace penstock::broker
