#ifndef PENSTOCK_CLIENT_EXPLANATION_H_
#define PENSTOCK_CLIENT_EXPLANATION_H_

// Why a task is not running, as Client::ExplainTask tells it. docs/operations/explain.md says what it means.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "client/task.h"

namespace penstock {

// One thing that keeps a task from running; proto/penstock/v1/task_service.proto says what each means.
struct WaitReason {
  enum class Code {
    kUnknown = 0,
    kNotDue = 1,
    kQueuePaused = 2,
    kKeyHeld = 3,
    kKeyTurn = 4,
    kThrottled = 5,
    kCooling = 6,
    kNoWorker = 7,
    kNoWorkerWithLabels = 8,
    kWorkersDraining = 9,
    kWorkersBusy = 10,
    kTurn = 11,
    kBrokerStopping = 12,
    kReclaim = 13,
    kPrefetched = 14,
    kSuspect = 15,
    kSleep = 16,
    kSignal = 17,
    kChildren = 18,
    kQueueFull = 19,
    kCircuitOpen = 20,
    kLeased = 21,
    kUniqueKeyHeld = 22,
    kStuckHandler = 23,
    kDeadLettered = 24,
    kStopped = 25,
    kNoWorkerWithRelease = 26,
  };
  Code code = Code::kUnknown;
  std::string text = {};
  std::vector<TaskId> tasks = {};  // in its way
  std::string throttle = {};
  std::optional<absl::Time> end_time = {};  // when it ends, if time alone ends it
};

struct TaskExplanation {
  TaskState state = TaskState::kUnknown;
  std::vector<WaitReason> reasons = {};  // what to do about it first; none: it is handed out as soon as its turn comes
  // Tasks that its queue hands out before it: about `expected`, and for certain from `low` to `high`.
  struct Position {
    uint64_t expected = 0;
    uint64_t low = 0;
    uint64_t high = 0;
  };
  std::optional<Position> position = {};       // while it waits
  std::optional<TimeEstimate> starts_in = {};  // if anybody can tell
  std::string cache = {};  // for an unfinished task with the cache option: whether its result will be cached
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_EXPLANATION_H_
