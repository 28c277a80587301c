#ifndef PENSTOCK_CLIENT_CLI_TASK_WAIT_H_
#define PENSTOCK_CLIENT_CLI_TASK_WAIT_H_

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/cli/context.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::cli {

// Waits in the broker until the task is finished. A broker that goes away is waited for as well, once it has answered.
// DeadlineExceeded at `deadline`. With `look`: it is called with the task at least once every `every`.
// With `until_failure`, a failed attempt also ends the wait.
absl::StatusOr<v1::Task> WaitUntilFinished(CommandContext& context, const std::string& id, absl::Duration deadline,
                                           absl::Duration every = absl::Minutes(10),
                                           const std::function<absl::Status(const v1::Task&)>& look = nullptr,
                                           bool until_failure = false);

// Whether a wait shows an outbox row that has no task, and therefore no ID, log or explanation.
bool IsUnrelayed(const v1::Task& task);

// Waits for several tasks with few calls. It leaves slow tasks and errors to WaitUntilFinished, which explains them.
class BatchWait {
 public:
  BatchWait(CommandContext& context, const std::vector<std::string>& ids, absl::Duration deadline)
      : context_(context), ids_(ids), deadline_(deadline), enabled_(ids.size() > 1) {}

  // Returns the task at this position if it has finished, or finishes soon. Call it for each position in order.
  std::optional<v1::Task> Take(size_t position);

 private:
  // Waits briefly for the unknown tasks from `first` on. False: none of them has finished.
  bool Fetch(size_t first);

  CommandContext& context_;
  const std::vector<std::string>& ids_;
  const absl::Duration deadline_;
  bool enabled_;
  std::map<size_t, std::optional<v1::Task>> known_;  // absent: the task has an error
};

// Says on standard error why a finished task did not complete. 0 if it did, 1 if it is dead or cancelled.
int ReportOutcome(CommandContext& context, const v1::Task& task);

// Tells a waiting user what a blocked workflow is waiting for, whenever that changes.
class BlockedNotice {
 public:
  explicit BlockedNotice(CommandContext& context) : context_(context) {}
  void Update(const v1::Task& task);

 private:
  CommandContext& context_;
  bool first_ = true;
  bool denied_ = false;
  std::string reported_;
};

// Waits for the task, prints its result, and returns the exit code of ReportOutcome.
absl::StatusOr<int> WaitForResult(CommandContext& context, const std::string& id, absl::Duration deadline);
// Prints the ID of a new task or, with `wait`, its result.
absl::StatusOr<int> ReportEnqueued(CommandContext& context, const v1::TaskSpec& spec, const v1::EnqueueResult& result,
                                   bool wait);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_TASK_WAIT_H_
