#ifndef PENSTOCK_WORKER_STEPS_PARTICIPANT_H_
#define PENSTOCK_WORKER_STEPS_PARTICIPANT_H_

#include <sys/syscall.h>
#include <sys/types.h>
#include <unistd.h>

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/time/time.h"

namespace penstock::steps {

struct OpenStep;

inline pid_t CurrentThreadId() {
  thread_local const auto id = static_cast<pid_t>(syscall(SYS_gettid));
  return id;
}

// A thread that may call steps: the handler's own, or a branch of Parallel.
struct Participant {
  enum class Place {
    kHandler,  // in the handler's code, outside bodies
    kTransit,  // in the library, and about to continue without another outcome
    kStep,     // in a body, a request or a wait for an outcome, or waiting for its branches
  };

  pid_t id = 0;
  Place place = Place::kHandler;
  absl::Duration in_handler_since = {};
  OpenStep* step = nullptr;  // the one that it has called
  bool suspended = false;
  bool joined_failure = false;    // its latest call was a Parallel with a failed branch
  std::vector<size_t> path = {};  // of a branch: its index in each enclosing Parallel
  uint32_t seen = 0;              // the latest outcome that its code follows
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_PARTICIPANT_H_
