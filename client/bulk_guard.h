#ifndef PENSTOCK_CLIENT_BULK_GUARD_H_
#define PENSTOCK_CLIENT_BULK_GUARD_H_

#include <algorithm>

#include "absl/status/status.h"
#include "client/bulk.h"
#include "common/status_details.h"

namespace penstock {

// An accidentally empty tag, group or key must not delete the history of a whole queue.
inline absl::Status CheckDeletionScope(const BulkJobSpec& spec) {
  const TaskFilter& filter = spec.filter;
  const bool completed = std::count(filter.states.begin(), filter.states.end(), TaskState::kCompleted) > 0;
  const bool narrowed =
      filter.parent || filter.end_create_time ||
      !(filter.tag + filter.key + filter.group + filter.unique_key + filter.where + filter.text).empty();
  if (spec.action != BulkAction::kDelete || !completed || narrowed) return absl::OkStatus();
  return InvalidField("spec.filter",
                      "deleting completed tasks needs a tag, group, key, parent or payload condition; to select by age "
                      "or type alone, set end_create_time");
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_BULK_GUARD_H_
