#ifndef PENSTOCK_COMMON_PROFILING_STACK_SAMPLER_H_
#define PENSTOCK_COMMON_PROFILING_STACK_SAMPLER_H_

// Captures the stack of each thread that receives SIGPROF from a timer. Callers must serialize their calls.

#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "common/profiling/profile.h"

namespace penstock::profiling {

// Installs the signal handlers permanently, because a late SIGPROF would otherwise terminate the process. Idempotent.
absl::Status InstallStackSampler();

// Passes on the samples since the last call, each with the number of timer periods that it represents.
void DrainStackSamples(const std::function<void(const Stack& stack, int64_t periods)>& consume);

}  // namespace penstock::profiling

#endif  // PENSTOCK_COMMON_PROFILING_STACK_SAMPLER_H_
