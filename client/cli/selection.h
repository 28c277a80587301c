#ifndef PENSTOCK_CLIENT_CLI_SELECTION_H_
#define PENSTOCK_CLIENT_CLI_SELECTION_H_

// Destructive commands change only the tasks that they have counted, even if others match by the time the user
// confirms.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/cli/context.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::cli {

struct BulkRunOptions {
  std::vector<std::string> ids = {};  // if given, no other task is changed
  bool yes = false;
  bool detach = false;
};

// Runs a bulk job and prints it. Asks for confirmation first, unless it is a dry run or a retry.
absl::StatusOr<int> ConfirmAndRunBulkJob(CommandContext& context, const v1::BulkJobSpec& spec,
                                         const BulkRunOptions& options);

// Counts the matching tasks (`limit` 0: all), prompts with "This will delete [also] N tasks", and deletes those.
// Returns how many were deleted. `recheck` runs after the prompt; if it fails, nothing is deleted.
absl::StatusOr<uint64_t> PromptAndDelete(CommandContext& context, const v1::TaskFilter& filter, uint64_t limit,
                                         std::string_view also = "",
                                         const std::function<absl::Status()>& recheck = nullptr);

// Runs a job on the given tasks, which must not be empty, and waits for it. Neither prompts nor prints.
absl::StatusOr<v1::BulkJob> RunOnSelection(CommandContext& context, const v1::BulkJobSpec& spec,
                                           const std::vector<std::string>& ids);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_SELECTION_H_
