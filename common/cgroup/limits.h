#ifndef PENSTOCK_COMMON_CGROUP_LIMITS_H_
#define PENSTOCK_COMMON_CGROUP_LIMITS_H_

#include <cstdint>
#include <optional>

namespace penstock::cgroup {

// The resources that a container or systemd unit grants this process.
struct Limits {
  std::optional<uint64_t> memory_bytes;  // absent: unlimited
  int cpus = 1;                          // the CPU quota rounded up, or the CPUs in the affinity mask if they are fewer
};

// The lowest limits of the process's cgroup (v1 or v2) and its visible ancestors, read at the first call. A file that
// is missing or unreadable sets no limit. Any thread.
const Limits& ProcessLimits();

}  // namespace penstock::cgroup

#endif  // PENSTOCK_COMMON_CGROUP_LIMITS_H_
