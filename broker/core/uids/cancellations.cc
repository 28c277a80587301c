#include "broker/core/uids/cancellations.h"

#include <string_view>
#include <vector>

#include "absl/algorithm/container.h"
#include "common/names.h"
#include "common/status.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::uids {
namespace {

// Whether some name fits both patterns.
bool PatternsOverlap(std::string_view a, std::string_view b) {
  if (a.find('*') == std::string_view::npos) return FitsPattern(b, a);
  if (b.find('*') == std::string_view::npos) return FitsPattern(a, b);
  // The stars of each can take the middle of the other.
  const std::string_view prefix_a = a.substr(0, a.find('*'));
  const std::string_view prefix_b = b.substr(0, b.find('*'));
  const std::string_view suffix_a = a.substr(a.rfind('*') + 1);
  const std::string_view suffix_b = b.substr(b.rfind('*') + 1);
  return (prefix_a.starts_with(prefix_b) || prefix_b.starts_with(prefix_a)) &&
         (suffix_a.ends_with(suffix_b) || suffix_b.ends_with(suffix_a));
}

bool MayCancelIn(const Cancellation& cancellation, std::string_view queues) {
  return absl::c_any_of(cancellation.queue_patterns(),
                        [queues](const std::string& pattern) { return PatternsOverlap(pattern, queues); });
}

}  // namespace

const Cancellation* FindCancellation(const records::UidRecord& record, const NewTask& task) {
  for (const Cancellation& cancellation : record.cancellations()) {
    const bool has_type = cancellation.type().empty() || cancellation.type() == task.type;
    if (has_type && MayCancelIn(cancellation, task.queue)) return &cancellation;
  }
  return nullptr;
}

const Cancellation* FindVisibleCancellation(const records::UidRecord& record, const records::UidQuery& query) {
  for (const Cancellation& cancellation : record.cancellations()) {
    for (const std::string& queues : query.queue_patterns()) {
      if (MayCancelIn(cancellation, queues)) return &cancellation;
    }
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
