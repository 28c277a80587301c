#ifndef PENSTOCK_CLIENT_CLI_ENQUEUE_LINES_H_
#define PENSTOCK_CLIENT_CLI_ENQUEUE_LINES_H_

#include <string>

#include "absl/status/statusor.h"
#include "client/cli/context.h"
#include "client/cli/spool_command.h"
#include "client/task.h"

namespace penstock::cli {

// Enqueues a task like `model` for each non-empty line of standard input, in order, and stops at the first line that
// cannot be stored. Returns 0 if all lines are stored, 7 if some are, and otherwise the failure's exit code.
absl::StatusOr<int> EnqueueLines(CommandContext& context, const NewTask& model);

// The same in one call: all lines become tasks, or none does. At most 10,000. `request_id` may be empty.
absl::StatusOr<int> EnqueueLinesAtOnce(CommandContext& context, const NewTask& model, const std::string& request_id,
                                       const SpoolFlags& spool_flags);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_ENQUEUE_LINES_H_
