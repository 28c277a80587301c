#include "broker/api/bulk/task_selection.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "broker/api/tasks/seen_task.h"
#include "common/coding.h"
#include "common/status.h"

namespace penstock::broker {

bool TaskSelection::Add(TaskId task) {
  const uint64_t id = task.value();
  const auto next = ranges_.lower_bound(id);
  if (next != ranges_.end() && next->second <= id) return false;
  const uint64_t last = next != ranges_.end() && next->second == id + 1 ? next->first : id;
  uint64_t first = id;
  if (const auto previous = ranges_.find(id - 1); id != 0 && previous != ranges_.end()) {
    first = previous->second;
    ranges_.erase(previous);
  }
  ranges_[last] = first;
  return true;
}

void TaskSelection::Add(TaskId task, v1::SeenTask seen) {
  Add(task);
  seen_[task.value()] = std::move(seen);
}

bool TaskSelection::HasChanged(TaskId id, const v1::Task& task) const {
  const auto seen = seen_.find(id.value());
  return seen != seen_.end() && HasChangedSince(seen->second, task);
}

std::deque<TaskId> TaskSelection::After(TaskId after, size_t count) const {
  std::deque<TaskId> tasks;
  while (tasks.size() < count) {
    const auto range = ranges_.upper_bound(after.value());
    if (range == ranges_.end()) break;
    after = TaskId(std::max(range->second, after.value() + 1));
    tasks.push_back(after);
  }
  return tasks;
}

std::string TaskSelection::Encode() const {
  std::string encoded;
  uint64_t previous = 0;
  for (const auto& [last, first] : ranges_) {
    PutVarint(&encoded, first - previous);
    PutVarint(&encoded, last - first);
    previous = last;
  }
  return encoded;
}

absl::StatusOr<TaskSelection> TaskSelection::Decode(std::string_view encoded) {
  TaskSelection selection;
  Decoder decoder(encoded);
  for (uint64_t last = 0; decoder.ok() && !decoder.done();) {
    const uint64_t first = last + decoder.Varint();
    last = first + decoder.Varint();
    selection.ranges_[last] = first;
  }
  if (!decoder.ok()) return absl::DataLossError("the stored task selection is corrupt");
  return selection;
}

void TaskSelection::WriteTo(records::BulkJobRecord* record) const {
  record->set_selection(Encode());
  for (const auto& [id, seen] : seen_) record->add_seen_tasks(seen.SerializeAsString());
}

absl::StatusOr<TaskSelection> TaskSelection::ReadFrom(const records::BulkJobRecord& record) {
  ASSIGN_OR_RETURN(TaskSelection selection, Decode(record.selection()));
  for (const std::string& bytes : record.seen_tasks()) {
    v1::SeenTask seen;
    const std::optional<TaskId> id = seen.ParseFromString(bytes) ? TaskId::Parse(seen.task_id()) : std::nullopt;
    if (!id) return absl::DataLossError("the stored task selection is corrupt");
    selection.Add(*id, std::move(seen));
  }
  return selection;
}

}  // namespace penstock::broker
