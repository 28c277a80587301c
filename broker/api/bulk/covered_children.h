#ifndef PENSTOCK_BROKER_API_BULK_COVERED_CHILDREN_H_
#define PENSTOCK_BROKER_API_BULK_COVERED_CHILDREN_H_

// Cancelling a child fails its step, which would fail its workflow and run its failure steps. A bulk cancellation
// therefore leaves a child to an ancestor that it also cancels, and that then cancels the child.

#include <vector>

#include "absl/status/status.h"
#include "broker/api/tasks/task_filter.h"
#include "broker/api/tasks/task_reader.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {

// Removes the tasks that have an ancestor that matches the filter.
absl::Status RemoveCoveredChildren(const TaskFilter& filter, TaskReader& reader, std::vector<v1::Task>* tasks);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_COVERED_CHILDREN_H_
