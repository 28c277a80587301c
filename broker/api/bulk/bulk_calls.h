#ifndef PENSTOCK_BROKER_API_BULK_BULK_CALLS_H_
#define PENSTOCK_BROKER_API_BULK_BULK_CALLS_H_

// What BulkService is asked for, checked.

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/api/bulk/task_selection.h"
#include "broker/api/tasks/task_filter.h"
#include "broker/core/command.h"
#include "common/access/policy.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::broker {

// A job that is not there yet.
struct BulkOrder {
  v1::BulkJobSpec spec;  // its filter names the states
  std::shared_ptr<const TaskFilter> filter;
  RequestId request;
  // For a job on a selection: the tasks or the dry run that has them, and a hash of either.
  std::shared_ptr<const TaskSelection> selection = {};
  std::string dry_run_id = {};
  std::optional<uint64_t> selection_hash = {};
  std::optional<Grant> grant = {};
  // A retry that names neither states nor IDs leaves scheduled and snoozed tasks waiting, and counts them.
  bool leaves_not_due = false;
};

// `now` is partition time: what becomes of tasks later is none of the job's business.
absl::StatusOr<BulkOrder> ToOrder(const v1::StartBulkJobRequest& request, const ApiLimits& limits, Time now,
                                  bool names_ids = false);
// Of a request about one job.
absl::Status CheckJobId(std::string_view id);
// The filter of a spec, as it was when the job began. With `leaves_not_due` it also matches the tasks to be left.
absl::StatusOr<std::shared_ptr<const TaskFilter>> ToBulkFilter(const v1::BulkJobSpec& spec, const ApiLimits& limits,
                                                               Time begin, bool leaves_not_due = false);

// The states of tasks that the action is for.
std::vector<v1::TaskState> StatesOf(v1::BulkAction action);
// "cancel".
std::string WordOf(v1::BulkAction action);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_BULK_CALLS_H_
