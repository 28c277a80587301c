#ifndef PENSTOCK_BROKER_API_TASKS_WAIT_TASKS_H_
#define PENSTOCK_BROKER_API_TASKS_WAIT_TASKS_H_

#include "absl/status/statusor.h"
#include "broker/api/methods.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

Method WaitTasksMethod();

// Validates all but the IDs themselves, and returns the timeout.
absl::StatusOr<Span> CheckWaitTasks(const v1::WaitTasksRequest& request, const ApiLimits& limits);

v1::WaitTasksResponse::Entry ToWaitEntry(int index, absl::StatusOr<v1::Task> task);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_WAIT_TASKS_H_
