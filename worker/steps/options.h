#ifndef PENSTOCK_WORKER_STEPS_OPTIONS_H_
#define PENSTOCK_WORKER_STEPS_OPTIONS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "client/task.h"

namespace penstock {

// The options of TaskContext::Step. They apply before the handler sees an error.
//
// A step has its own retry policy if max_attempts or a backoff option is set. The limits are those of EnqueueOptions.
// With max_attempts 1, the body starts at most once; see IsStepInterrupted.
struct StepRunOptions {
  int max_attempts = 0;                       // including the first; default 20
  absl::Duration initial_backoff = {};        // default 1 s
  double backoff_multiplier = 0;              // default 2
  absl::Duration max_backoff = {};            // default 1 h
  std::optional<double> backoff_jitter = {};  // 0 to 1; default 1
  std::optional<BackoffKind> backoff = {};    // default exponential
  // Per attempt. Requests a stop on the body's std::stop_token, and replaces its outcome with DeadlineExceeded.
  absl::Duration timeout = absl::InfiniteDuration();
  // The estimated amounts that each attempt uses, by unit. The body starts when the task's throttles allow them.
  std::map<std::string, uint64_t> named_costs = {};
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_STEPS_OPTIONS_H_
