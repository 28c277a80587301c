#ifndef PENSTOCK_CLIENT_CLI_ENQUEUE_LINES_H_
#define PENSTOCK_CLIENT_CLI_ENQUEUE_LINES_H_

#include <string>

#include "absl/status/statusor.h"
#include "client/cli/context.h"
#include "client/cli/spool_command.h"
#include "client/task.h"

namespace penstock::cli {

// Enqueues a task for every line of standard input that is not empty: like `model`, with the line as its payload. Many
// are on their way at a time. Exit code: 0 all are enqueued, 7 some are not, otherwise what the failure says. A failure
// that would be every later task's too ends it.
absl::StatusOr<int> EnqueueLines(CommandContext& context, const NewTask& model);

// The same in one call: all lines become tasks, or none does. At most 10,000. `request_id` may be empty.
absl::StatusOr<int> EnqueueLinesAtOnce(CommandContext& context, const NewTask& model, const std::string& request_id,
                                       const SpoolFlags& spool_flags);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_ENQUEUE_LINES_H_
