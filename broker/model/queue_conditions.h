#ifndef PENSTOCK_BROKER_MODEL_QUEUE_CONDITIONS_H_
#define PENSTOCK_BROKER_MODEL_QUEUE_CONDITIONS_H_

// What the core knows about a queue's health. See broker/core/conditions/README.md.

#include <cstdint>
#include <string>
#include <vector>

#include "broker/model/types.h"

namespace penstock::broker::conditions {

// The recent attempts of a task type, from a failure until a run of successes.
struct FailureWindow {
  struct Counts {
    uint64_t attempts = 0;
    uint64_t failed = 0;
  };

  std::string type;  // empty: all types of the queue
  Time first_failure = 0;
  Time last_failure = 0;
  uint64_t streak = 0;  // failures since the last success
  Time streak_start = 0;
  uint64_t successes = 0;  // since the last failure; not in the counts yet
  Counts previous = {};
  Counts current = {};
  Time current_start = 0;
  std::vector<TaskId> tasks = {};  // that failed most recently, newest last
  bool is_stored = false;          // the queue's record has the streak
  Time next_store = 0;
};

// Recent events in a queue. Times are in partition time; 0: never.
struct Recent {
  std::vector<FailureWindow> failures;
  Time death_time = 0;
  Time dead_letter_time = 0;  // when another queue last moved a task into it
  // The last enqueue that a limit of the queue rejected.
  Time rejection_time = 0;
  uint64_t rejected_bytes = 0;
  // When its dead-letter queue last had no room for a task.
  Time dead_letter_rejection_time = 0;
  // When a throttle last saved up capacity in vain.
  Time unused_capacity_time = 0;
  std::string unused_capacity_throttle;
  std::string unused_capacity_type;
};

// A task type whose attempts keep failing.
struct Failing {
  std::string type;  // empty: the queue as a whole
  uint64_t attempts = 0;
  uint64_t failed = 0;
  TaskId task;  // the latest that failed and has not recovered
  std::string error_type = {};
  std::string error_message = {};
};

enum class FullLimit : uint8_t { kNone, kWaiting, kWaitingBytes, kStoredBytes };
enum class DeadLetterObstacle : uint8_t { kNone, kMissing, kDraining, kFull };

// The conditions that hold now.
struct View {
  std::vector<Failing> failing;
  FullLimit full = FullLimit::kNone;
  DeadLetterObstacle dead_letter_obstacle = DeadLetterObstacle::kNone;
  bool has_recent_death = false;
  bool has_recent_dead_letter = false;  // meaningful only if dead letters wait in the queue
  bool has_uncounted_backlog = false;
  // Both empty: no capacity is unused.
  std::string unused_capacity_throttle;
  std::string unused_capacity_type;
};

}  // namespace penstock::broker::conditions

#endif  // PENSTOCK_BROKER_MODEL_QUEUE_CONDITIONS_H_
