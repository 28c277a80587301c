#ifndef PENSTOCK_COMMON_PROFILING_CPU_PROFILER_H_
#define PENSTOCK_COMMON_PROFILING_CPU_PROFILER_H_

// Samples each thread after every 10 ms of its own CPU time.
//
// Each thread has its own timer. The signal of a process-wide timer, as gperftools uses by default, can reach a thread
// that is blocked in a system call, which then fails with EINTR. Child processes inherit no timers.

#include <functional>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/profiling/profile.h"

namespace penstock::profiling {

// Blocks for `duration`, or until `cancelled` returns true. Thread-safe; concurrent profiles share their samples.
absl::StatusOr<Profile> RecordCpuProfile(absl::Duration duration, const std::function<bool()>& cancelled);

}  // namespace penstock::profiling

#endif  // PENSTOCK_COMMON_PROFILING_CPU_PROFILER_H_
