#ifndef PENSTOCK_CLIENT_TASK_SPEC_H_
#define PENSTOCK_CLIENT_TASK_SPEC_H_

// The library's structs to and from the API's messages.

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/explanation.h"
#include "client/subscription.h"
#include "client/task.h"
#include "client/task_change.h"
#include "client/task_filter.h"
#include "penstock/v1/task.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock {

// Fills `spec`, taking the payload. Checks what the broker would refuse, except sizes it can be configured for, so that
// one caller's mistake does not fail a frame that others share. InvalidArgument names the field.
absl::Status FillTaskSpec(NewTask task, v1::TaskSpec* spec);
// The way back.
NewTask ToNewTask(v1::TaskSpec spec);
// FillTaskSpec for a step of a workflow, whose queue is optional.
absl::Status FillChildSpec(NewTask task, v1::TaskSpec* spec);
// For a child, follow-up task, schedule or outbox row, which can use neither `timeout` nor a definition's `cache`.
absl::Status RejectCallOptions(const NewTask& task);

EnqueueResult ToEnqueueResult(const v1::EnqueueResult& result);
TaskInfo ToTaskInfo(v1::Task task);
TaskParent ToTaskParent(const v1::TaskParent& parent);
TaskLog ToTaskLog(v1::ListTaskLogLinesResponse response);
TimeEstimate ToTimeEstimate(const v1::TimeEstimate& estimate);
FinishedTask ToFinishedTask(const v1::TaskEvent& event);
TaskExplanation ToExplanation(const v1::ExplainTaskResponse& response);

// InvalidArgument names the field.
absl::Status FillRetryPolicy(const TaskRetryPolicy& policy, v1::RetryPolicy* out);
TaskRetryPolicy ToRetryPolicy(const v1::RetryPolicy& policy);

// Makes the task what the change says. Returns the API's names of the fields that it names.
std::vector<std::string> ApplyChange(const TaskChange& change, NewTask* task);
// As ApplyChange, but merges maps and the retry policy as the broker does.
absl::Status MergeChange(TaskChange change, NewTask* task);
// InvalidArgument names the field.
absl::Status FillUpdate(TaskId id, const TaskChange& change, v1::UpdateTaskRequest* request);

void FillTaskFilter(const TaskFilter& filter, v1::TaskFilter* out);

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_TASK_SPEC_H_
