#ifndef PENSTOCK_CLIENT_CLI_TASK_VIEW_H_
#define PENSTOCK_CLIENT_CLI_TASK_VIEW_H_

// Tasks as people read them.

#include <string>
#include <vector>

#include "client/cli/context.h"
#include "client/cli/output.h"
#include "client/cli/table.h"
#include "penstock/v1/task.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::cli {

// "running".
std::string StateWord(v1::TaskState state);
Style StyleOf(v1::TaskState state);
// "attempts used up".
std::string ReasonWord(v1::DeadReason reason);
// The same, but "failed" for a Celery task, whose worker reports every failure as a rejection.
std::string ReasonWord(const v1::Task& task);
// "SmtpError: connection refused", printable, on one line.
std::string ErrorLine(const v1::TaskError& error);

// "0000000004000, step load, index 3", or empty if the task has no parent.
std::string ParentText(const v1::TaskSpec& spec);

// "40% copying", and how long the rest will take if that can be told.
std::string ProgressText(const v1::Progress& progress);

// Adds the step that a workflow is retrying, or was retrying when it timed out.
void AddFailingStep(const CommandContext& context, const v1::Task& task, Facts* facts);
// Adds where and why a workflow has stopped, if it has. Omits a cause that the lines in `explained` give.
void AddStopFacts(const CommandContext& context, const v1::Task& task, const std::string& explained, Facts* facts);
// Lists the task's input and output files.
void AddFileFacts(const v1::Task& task, Facts* facts);
// The command that retries a dead workflow, or the broker's reason for refusing it.
std::string RetryAdvice(const std::string& id, const v1::ExplainTaskResponse& explain);

// The whole story, every attempt with its error included.
// `explain`: why it is not running, if it waits and that is known.
// A Celery task's raw message is shown only if `payload_requested`.
std::string RenderTask(const CommandContext& context, const v1::Task& task,
                       const v1::ExplainTaskResponse* explain = nullptr, bool payload_requested = false);
// The beginning of it, as far as `explain` knows it.
std::string RenderExplanation(const CommandContext& context, const std::string& id,
                              const v1::ExplainTaskResponse& explain);
// The explanation for a dead task: why it died, and how to run it again.
std::string RenderDeadExplanation(const CommandContext& context, const v1::Task& task,
                                  const v1::ExplainTaskResponse& explain);

// A task in a list.
Row TaskRow(const v1::Task& task, absl::Time now);
// The start of the payload of a task from SearchTasks, or a Celery task's arguments. Printable.
std::string PayloadPreview(const v1::Task& task);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_TASK_VIEW_H_
