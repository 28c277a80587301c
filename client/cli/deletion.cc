#include "client/cli/deletion.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "client/cli/output.h"
#include "common/units.h"

namespace penstock::cli {

std::vector<v1::TaskState> DeletableStates() {
  return {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_RETRYABLE, v1::TASK_STATE_BLOCKED,
          v1::TASK_STATE_DEAD,      v1::TASK_STATE_CANCELLED, v1::TASK_STATE_COMPLETED};
}

void AddDeletableStates(v1::TaskFilter* filter) {
  for (const v1::TaskState state : DeletableStates()) filter->add_states(state);
}

bool DeletesCompleted(const v1::BulkJobSpec& spec) {
  const auto& states = spec.filter().states();
  return spec.action() == v1::BULK_ACTION_DELETE &&
         std::count(states.begin(), states.end(), v1::TASK_STATE_COMPLETED) > 0;
}

std::string RelatedSuffix(const v1::RelatedTasks& related, bool dry_run) {
  std::vector<std::string> parts;
  if (related.deleted() > 0) parts.push_back(FormatCount(related.deleted()) + (dry_run ? " to delete" : " deleted"));
  if (related.pending() > 0) parts.push_back(FormatCount(related.pending()) + " to delete when they end");
  std::string suffix = parts.empty() ? "" : "; children and events: " + absl::StrJoin(parts, ", ");
  if (related.kept() > 0) suffix += "; " + CountOf(related.kept(), "task") + (dry_run ? " to keep" : " kept");
  return suffix;
}

}  // namespace penstock::cli
