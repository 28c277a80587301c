#ifndef PENSTOCK_CLIENT_CLI_COMMANDS_H_
#define PENSTOCK_CLIENT_CLI_COMMANDS_H_

// The commands. To add some: a file of their own, a line here, a line in app.cc.

namespace penstock::cli {

class CommandGroup;

void AddStatusCommand(const CommandGroup& root);
void AddTopCommand(const CommandGroup& root);
void AddStatsCommand(const CommandGroup& root);
void AddQueueCommands(const CommandGroup& root);
// watch, into the group `queue`.
void AddQueueWatchCommand(const CommandGroup& group);
// task and explain.
void AddTaskCommands(const CommandGroup& root);
// Into the group `task`: list; update and delete.
void AddTaskListCommand(const CommandGroup& group);
void AddTaskUpdateCommand(const CommandGroup& group);
void AddTaskDeleteCommand(const CommandGroup& group);
void AddTaskStreamCommand(const CommandGroup& group);
void AddTaskDownloadCommand(const CommandGroup& group);
void AddTaskLinkCommand(const CommandGroup& group);
void AddWorkflowCommands(const CommandGroup& root);
// list, into the group `workflow`.
void AddWorkflowListCommand(const CommandGroup& group);
void AddKeyCommands(const CommandGroup& root);
void AddCacheCommands(const CommandGroup& root);
void AddSourceCommands(const CommandGroup& root);
void AddWorkerCommands(const CommandGroup& root);
void AddDeadCommands(const CommandGroup& root);
// list, into the group `dead`.
void AddDeadListCommand(const CommandGroup& group);
void AddBulkCommands(const CommandGroup& root);
void AddScheduleCommands(const CommandGroup& root);
void AddThrottleCommands(const CommandGroup& root);
void AddEnqueueCommand(const CommandGroup& root);
void AddSpoolCommands(const CommandGroup& root);
void AddBackupCommands(const CommandGroup& root);
void AddStorageCommands(const CommandGroup& root);
void AddClusterCommands(const CommandGroup& root);
void AddAccessCommands(const CommandGroup& root);
void AddTokenCommands(const CommandGroup& group);
void AddAuditCommand(const CommandGroup& root);
void AddTlsCommands(const CommandGroup& root);
void AddLimitsCommand(const CommandGroup& root);
void AddBenchCommands(const CommandGroup& root);
// workflow, into the group `bench`.
void AddWorkflowBenchCommand(const CommandGroup& group);
void AddDebugCommands(const CommandGroup& root);
void AddCompletionCommand(const CommandGroup& root);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_COMMANDS_H_
