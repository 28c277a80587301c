#ifndef PENSTOCK_BROKER_API_WORKFLOWS_TASK_OVERVIEW_H_
#define PENSTOCK_BROKER_API_WORKFLOWS_TASK_OVERVIEW_H_

#include "absl/status/status.h"
#include "broker/api/tasks/task_reader.h"

namespace penstock::broker::workflows {

// Sets the start time, the current step and the stored progress of a task that is a workflow.
absl::Status ShowOverview(const TaskReader& reader, TaskId task, const records::TaskRecord& record, v1::Task* out);

}  // namespace penstock::broker::workflows

#endif  // PENSTOCK_BROKER_API_WORKFLOWS_TASK_OVERVIEW_H_
