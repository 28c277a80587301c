#ifndef PENSTOCK_COMMON_PROFILING_HEAP_PROFILER_H_
#define PENSTOCK_COMMON_PROFILING_HEAP_PROFILER_H_

// Heap profiles from jemalloc's allocation sampling. Both functions are thread-safe, and return Unimplemented unless
// the process runs jemalloc with prof:true.

#include "absl/status/statusor.h"
#include "common/profiling/profile.h"

namespace penstock::profiling {

absl::Status StartHeapSampling();

// Estimates the memory that was allocated since StartHeapSampling and is still in use.
absl::StatusOr<Profile> ReadHeapProfile();

}  // namespace penstock::profiling

#endif  // PENSTOCK_COMMON_PROFILING_HEAP_PROFILER_H_
