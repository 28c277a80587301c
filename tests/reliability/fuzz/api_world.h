#ifndef PENSTOCK_TESTS_RELIABILITY_FUZZ_API_WORLD_H_
#define PENSTOCK_TESTS_RELIABILITY_FUZZ_API_WORLD_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/api/bulk/bulk_calls.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/tasks/task_walk.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "penstock/v1/worker_service.pb.h"
#include "tests/simulation/scenario/script_edge.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {

// A request is refused for one of its fields, which is named.
void CheckRefusal(const absl::Status& status);

// What stands behind the checks of requests: the real core with a store in memory, and what the edge does with many
// tasks. Made when a request has passed its checks, so that those that are refused cost little.
class ApiWorld {
 public:
  ApiWorld() = default;
  ApiWorld(const ApiWorld&) = delete;
  ApiWorld& operator=(const ApiWorld&) = delete;

  // Wall time.
  Time now() const { return driver_ == nullptr ? kBegin : driver_->now().wall + driver_->wall_offset(); }

  // What the checks of a request gave: a command for the core, or a refusal.
  template <class CommandType>
  void Take(absl::StatusOr<CommandType> command) {
    if (!command.ok()) return CheckRefusal(command.status());
    Post(*std::move(command));
  }
  template <class CommandType>
  void Take(absl::StatusOr<Sized<CommandType>> sized) {
    if (!sized.ok()) return CheckRefusal(sized.status());
    Post(std::move(sized->command));
  }
  void Post(Command command);

  // Calls `read` with the task as core and store know it.
  void ReadTask(TaskId task, const std::function<void(const TaskSnapshot& snapshot, TaskReader* reader)>& read);
  // The first pages of a list.
  void List(TaskListing listing);
  // All that the job can do now.
  void StartJob(BulkOrder order);
  // A frame of the only worker; a hello begins another stream. Fencing tokens below 256 mean the tasks that it has been
  // given, the first being 0: nobody would guess the real ones.
  void Work(const std::shared_ptr<v1::WorkRequest>& request);
  // Up to 127: so many seconds pass. Above: the wall clock is set, by up to ten years.
  void Wait(uint8_t how);

  // What is stored gives the same core again, and adds up.
  void CheckState();

 private:
  struct Lent {
    TaskId task;
    FencingToken token;
  };
  static constexpr Time kBegin = 1'800'000'000 * kSecond;  // that of CoreDriver

  CoreDriver& driver();
  ScriptEdge& edge();
  void Hear(Effects effects);
  void Show(const Reply& reply) const;

  std::unique_ptr<CoreDriver> driver_;
  std::shared_ptr<ScriptEdge> edge_;
  Ticket stream_;  // of the worker
  std::vector<Lent> lent_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_RELIABILITY_FUZZ_API_WORLD_H_
