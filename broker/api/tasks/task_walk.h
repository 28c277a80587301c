#ifndef PENSTOCK_BROKER_API_TASKS_TASK_WALK_H_
#define PENSTOCK_BROKER_API_TASKS_TASK_WALK_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/api/api_context.h"
#include "broker/api/api_limits.h"
#include "broker/api/page_token.h"
#include "broker/api/tasks/block_screen.h"
#include "broker/api/tasks/task_filter.h"
#include "broker/api/tasks/task_reader.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "penstock/v1/task.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

// Where whoever reads many tasks gets them: the core, which is asked by commands, and the store. The edge's is made by
// TaskSourceOf; the simulation has one of its own.
class TaskSource {
 public:
  explicit TaskSource(std::shared_ptr<RecentScreens> screens = std::make_shared<RecentScreens>())
      : screens_(std::move(screens)) {}
  virtual ~TaskSource() = default;

  RecentScreens& screens() const { return *screens_; }

  // Posts `command` under a ticket of its own, and calls `done` once with its reply, or with why it was not taken. Must
  // not be called with a lock held: `done` may come at once.
  virtual void Ask(Command command, size_t bytes, std::function<void(Reply)> done) = 0;

  // Runs `read` soon, once, where reading may take a while, with the store as it is then; null: no engine runs. The
  // reader is to be kept for a moment only. ResourceExhausted, Unavailable: it does not run.
  virtual absl::Status Read(std::function<void(std::unique_ptr<TaskReader> reader)> read) = 0;

 private:
  const std::shared_ptr<RecentScreens> screens_;
};

// Asks through the context's door and reads in its pool.
std::shared_ptr<TaskSource> TaskSourceOf(ApiContext& context);

// The task as core and store have it now. `done` is called once, from a thread that must not be blocked.
void ReadTaskNow(std::shared_ptr<TaskSource> source, TaskId task, const TaskParts& parts,
                 std::function<void(absl::StatusOr<v1::Task>)> done);

// Which tasks a page is to show, where it begins, and how many they are at most.
struct TaskListing {
  std::shared_ptr<const TaskFilter> filter;
  PageToken from;
  uint32_t page_size = 0;
};
absl::StatusOr<TaskListing> ToListing(const v1::ListTasksRequest& request, const ApiLimits& limits);

// What one walk found.
struct TaskPage {
  std::vector<v1::Task> tasks;  // without their payloads
  PageToken next;               // where the next page begins
  bool at_end = false;          // nothing is left: there is none
  bool input_missing = false;   // only finished tasks could fit, and the queue kept nothing of them to be found by
  uint64_t seen = 0;            // tasks that were looked at
};

// Goes through the tasks of a queue for a page of those that fit a filter, until the page is full, nothing is left, or
// it has looked at enough.
struct TaskWalk {
  using Done = std::function<void(absl::StatusOr<TaskPage>)>;

  // Calls `done` once, from a thread that must not be blocked. `from`: the `next` of a page before, or nothing.
  // InvalidArgument: `from` is no place of a walk. NotFound: there is no such queue. Unavailable, ResourceExhausted:
  // not now.
  static void Start(std::shared_ptr<TaskSource> source, std::shared_ptr<const TaskFilter> filter, const PageToken& from,
                    uint32_t page_size, Done done);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_TASK_WALK_H_
