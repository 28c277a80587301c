#ifndef PENSTOCK_BROKER_ALLOCATOR_H_
#define PENSTOCK_BROKER_ALLOCATOR_H_

#include <cstdint>

#include "absl/status/status.h"

namespace penstock::broker {

// Makes jemalloc return freed memory sooner if limits.memory is small. Null in a build with another allocator.
[[gnu::weak]] absl::Status FitAllocatorTo(uint64_t memory_limit);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ALLOCATOR_H_
