#include "broker/core/uids/cancellations.h"

#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "common/names.h"
#include "common/status.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::uids {

const Cancellation* FindCancellation(const records::UidRecord& record, const NewTask& task) {
  const auto covers_queue = [&task](const std::string& pattern) { return FitsPattern(pattern, task.queue); };
  for (const Cancellation& cancellation : record.cancellations()) {
    const bool has_type = cancellation.type().empty() || cancellation.type() == task.type;
    if (has_type && absl::c_any_of(cancellation.queue_patterns(), covers_queue)) return &cancellation;
  }
  return nullptr;
}

absl::Status IsolatedEnqueue::Isolate(size_t index) {
  NewTask& task = command_.tasks[index];
  v1::TaskSpec spec;
  RETURN_IF_ERROR(ParseRecord(task.spec, &spec));
  spec.clear_unique_key();
  spec.clear_signal();
  spec.clear_cache();
  task.spec = specs_.emplace_back(spec.SerializeAsString());
  task.unique_key = {};
  task.unique_conflict = UniqueConflict::kKeep;
  task.unique_window = 0;
  task.unique_waiting = false;
  task.cached = false;
  const auto is_of_task = [index](const auto& part) { return part.index == index; };
  std::erase_if(command_.signals, is_of_task);
  std::erase_if(command_.cache_lookups, is_of_task);
  return absl::OkStatus();
}

}  // namespace penstock::broker::uids
