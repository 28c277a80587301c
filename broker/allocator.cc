// How the broker sets up jemalloc.

#include "broker/allocator.h"

#include <jemalloc/jemalloc.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstring>
#include <string>

#include "common/profiling/jemalloc_options.h"

// jemalloc reads this at its start (jemalloc(3), "TUNING"), and MALLOC_CONF in the environment goes before it. Threads
// of its own give back what has not been used for two seconds, also while the broker is idle. Four arenas waste less
// than one for each thread. Huge pages: tables of millions of lanes come in pieces of 2 MiB, where a restart would
// spend half of its time on page faults. With a threshold for oversize, version 5.3 would give back at once all free
// neighbours that make 8 MiB together, and each shelf and memtable would pay for its pages anew.
const char* malloc_conf = PENSTOCK_JEMALLOC_PROFILING_OPTIONS
    ",background_thread:true,dirty_decay_ms:2000,muzzy_decay_ms:0,narenas:4,thp:always,oversize_threshold:0";

// The first arena is made before that threshold is read. If this fails, the broker only faults in more pages.
[[gnu::constructor]] static void LiftThresholdOfFirstArena() {
  size_t never = SIZE_MAX;
  (void)mallctl("arena.0.oversize_threshold", nullptr, nullptr, &never, sizeof(never));
}

// The kernel makes a huge page again of any 2 MiB of which one page is in use. So it would fill the holes that jemalloc
// has given back, and jemalloc would never know. This takes the place of the C library's function, with which jemalloc
// gives back. Extent hooks are no way: with them, jemalloc 5.3 deadlocks in a thread that frees before it allocates.
extern "C" int madvise(void* addr, size_t len, int advice) noexcept {
  if (advice == MADV_DONTNEED) {
    // The advice covers whole huge pages, which keeps the mappings few.
    constexpr uintptr_t kHugePageBytes = 2 << 20;
    const auto hole = reinterpret_cast<uintptr_t>(addr);
    const uintptr_t begin = hole & ~(kHugePageBytes - 1);
    const uintptr_t end = (hole + len + kHugePageBytes - 1) & ~(kHugePageBytes - 1);
    // It fails on a kernel without huge pages, and reports a part of the range that is not mapped. Neither matters.
    const int earlier_error = errno;
    syscall(SYS_madvise, begin, end - begin, MADV_NOHUGEPAGE);
    errno = earlier_error;
  }
  return static_cast<int>(syscall(SYS_madvise, addr, len, advice));
}

// Under a load of large tasks, what was freed in the last two seconds comes to 50 MiB and more.
absl::Status penstock::broker::FitAllocatorTo(uint64_t memory_limit) {
  if (memory_limit >= uint64_t{512} << 20) return absl::OkStatus();
  const auto shorten = [](const std::string& name) {
    ssize_t decay_ms = 200;
    return mallctl(name.c_str(), nullptr, nullptr, &decay_ms, sizeof(decay_ms));
  };
  unsigned arenas = 0;
  size_t size = sizeof(arenas);
  int error = mallctl("arenas.narenas", &arenas, &size, nullptr, 0);
  if (error == 0) error = shorten("arenas.dirty_decay_ms");  // for those that are not in use yet
  for (unsigned arena = 0; error == 0 && arena < arenas; ++arena) {
    error = shorten("arena." + std::to_string(arena) + ".dirty_decay_ms");
    if (error == EFAULT) error = 0;  // it is not in use yet
  }
  return error == 0 ? absl::OkStatus() : absl::InternalError(std::strerror(error));
}
