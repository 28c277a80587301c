#ifndef PENSTOCK_CLIENT_BULK_GUARD_H_
#define PENSTOCK_CLIENT_BULK_GUARD_H_

#include <algorithm>

#include "absl/status/status.h"
#include "client/bulk.h"
#include "common/status_details.h"

namespace penstock {

// An accidentally empty tag, group or key must not extend a job to a whole queue, or delete its history.
inline absl::Status CheckBulkScope(const BulkJobSpec& spec) {
  const TaskFilter& filter = spec.filter;
  if (filter.start_create_time == absl::Time() || filter.end_create_time == absl::Time() ||
      filter.parent == TaskRef(TaskId()) || filter.parent == TaskRef("")) {
    return InvalidField("spec.filter", "has a zero time or parent; leave the field unset");
  }
  const bool completed = std::count(filter.states.begin(), filter.states.end(), TaskState::kCompleted) > 0;
  const bool narrowed =
      filter.parent || filter.end_create_time ||
      !(filter.tag + filter.key + filter.group + filter.unique_key + filter.where + filter.text).empty();
  const bool has_condition = narrowed || filter.start_create_time || filter.workflows || !filter.states.empty() ||
                             !filter.type.empty() || !filter.error.empty() || !filter.release.empty() ||
                             filter.stopped || !filter.worker.empty();
  if (!has_condition && !spec.all && !spec.dry_run) {
    return InvalidField("spec.filter", "has no condition besides the queue; set spec.all = true to select every task");
  }
  if (spec.action != BulkAction::kDelete || !completed || narrowed) return absl::OkStatus();
  return InvalidField("spec.filter",
                      "deleting completed tasks needs a tag, group, key, parent or payload condition; to select by age "
                      "or type alone, set end_create_time");
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_BULK_GUARD_H_
