#ifndef PENSTOCK_CLIENT_CLI_WORKFLOW_RELEASES_H_
#define PENSTOCK_CLIENT_CLI_WORKFLOW_RELEASES_H_

// Releases and stopped workflows, as the CLI shows and moves them.

#include <string>

#include "absl/status/status.h"
#include "client/cli/context.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/task.pb.h"

namespace penstock::cli {

class CommandGroup;

// "3 unfinished workflows, no worker"
std::string ReleaseWork(const v1::ReleaseStats& release);
// "; release v1 has no worker in queue q", or an empty string. It ends the result line of a move or a retry.
std::string UnservedReleaseText(CommandContext& context, const std::string& workflow);
// Empty unless the broker may have cut the queue's list of releases.
std::string OmittedReleasesText(const v1::Queue& queue);
// Prints the releases that have work in the filter's queues. Only a table with headers has this summary.
absl::Status PrintReleaseSummary(CommandContext& context, const v1::TaskFilter& filter);

void AddWorkflowMoveCommand(const CommandGroup& group);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_WORKFLOW_RELEASES_H_
