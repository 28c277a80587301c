#ifndef PENSTOCK_BROKER_API_BULK_RERUN_PAGE_H_
#define PENSTOCK_BROKER_API_BULK_RERUN_PAGE_H_

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "broker/api/api_limits.h"
#include "broker/api/tasks/task_walk.h"
#include "common/access/policy.h"

namespace penstock::broker {

struct RerunPage {
  struct Task {
    TaskId id;
    RequestId request;
  };
  std::vector<Task> tasks;  // not empty
  std::optional<Grant> grant;
};

// Does what Rerun does for the tasks, in their order and with one commit. `done` gets the outcomes of the first tasks,
// at least one; the others were not tried. An error that may pass is the last of them, so that no task overtakes it.
void RerunTasks(std::shared_ptr<TaskSource> source, const ApiLimits& limits, RerunPage page,
                std::function<void(std::vector<absl::Status>)> done);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_RERUN_PAGE_H_
