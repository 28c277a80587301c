#ifndef PENSTOCK_WORKER_STEPS_PARTICIPANT_H_
#define PENSTOCK_WORKER_STEPS_PARTICIPANT_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "worker/steps/threads.h"

namespace penstock::steps {

// A thread of a run: the handler's own, a branch of Parallel, or any other that has called a step.
struct Participant {
  enum class Place {
    kHandler,  // in the handler's code, outside bodies
    kTransit,  // in the library, and about to continue without another outcome
    kStep,     // in a body, a request or a wait for an outcome, or waiting for its branches
  };

  pid_t id = 0;
  pid_t parent = 0;   // of a branch of Parallel
  pid_t creator = 0;  // of the context of its latest call, if that has a stop token
  Place place = Place::kHandler;
  // The handler's thread or one of its branches. The library knows who receives the results of such a thread.
  bool managed = false;
  bool suspended = false;
  bool joined_failure = false;  // its latest call was a Parallel with a failed branch
  // Since when it has been running outside steps whenever it was observed.
  absl::Duration running_since = absl::InfiniteDuration();
  std::vector<size_t> path = {};  // of a branch: its index in each enclosing Parallel
  uint32_t seen = 0;              // the latest outcome that its code follows
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_PARTICIPANT_H_
