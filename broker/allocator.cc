// How the broker sets up jemalloc.

#include <jemalloc/jemalloc.h>
#include <sys/mman.h>

#include <cstdint>
#include <cstdio>
#include <string>

// jemalloc reads this at its start (jemalloc(3), "TUNING"), and MALLOC_CONF in the environment goes before it. Threads
// of its own give back what has not been used for two seconds, also while the broker is idle. Four arenas waste less
// than one for each thread. Huge pages: tables of millions of lanes come in pieces of 2 MiB, where a restart would
// spend half of its time on page faults.
const char* malloc_conf = "background_thread:true,dirty_decay_ms:2000,muzzy_decay_ms:0,narenas:4,thp:always";

namespace penstock::broker {
namespace {

constexpr uintptr_t kHugePageBytes = 2 << 20;

extent_hooks_t* jemalloc_hooks = nullptr;
extent_hooks_t our_hooks;

// The kernel makes a huge page again of any 2 MiB of which one page is in use. So it would fill the holes that jemalloc
// has given back, and jemalloc would never know. The advice covers whole huge pages, which keeps the mappings few.
bool GiveBackForGood(extent_hooks_t*, void* extent, size_t size, size_t offset, size_t length, unsigned arena) {
  const uintptr_t hole = reinterpret_cast<uintptr_t>(extent) + offset;
  const uintptr_t begin = hole & ~(kHugePageBytes - 1);
  const uintptr_t end = (hole + length + kHugePageBytes - 1) & ~(kHugePageBytes - 1);
  // It fails on a kernel without huge pages, and reports a part of the range that is not mapped. Neither matters.
  madvise(reinterpret_cast<void*>(begin), end - begin, MADV_NOHUGEPAGE);
  return jemalloc_hooks->purge_forced(jemalloc_hooks, extent, size, offset, length, arena);
}

bool SetHooks(unsigned arena, extent_hooks_t* hooks) {
  const std::string name = "arena." + std::to_string(arena) + ".extent_hooks";
  return mallctl(name.c_str(), nullptr, nullptr, static_cast<void*>(&hooks), sizeof(extent_hooks_t*)) == 0;
}

template <class T>
bool ReadSetting(const char* name, T* value) {
  size_t size = sizeof(*value);  // NOLINT(bugprone-sizeof-expression): a setting may be a pointer
  return mallctl(name, static_cast<void*>(value), &size, nullptr, 0) == 0;
}

bool HookArenas() {
  unsigned arenas = 0;
  if (!ReadSetting("opt.narenas", &arenas) || !ReadSetting("arena.0.extent_hooks", &jemalloc_hooks)) return false;
  our_hooks = *jemalloc_hooks;
  our_hooks.purge_forced = GiveBackForGood;
  for (unsigned arena = 0; arena < arenas; ++arena) {
    // The first call makes the arena. With our hooks, its few records would take a huge page.
    if (!SetHooks(arena, jemalloc_hooks) || !SetHooks(arena, &our_hooks)) return false;
  }
  return true;
}

[[gnu::constructor]] void SetUpAllocator() {
  if (!HookArenas()) std::fputs("penstock-broker: jemalloc takes no hooks; the broker may need more memory\n", stderr);
}

}  // namespace
}  // namespace penstock::broker
