#include "common/cgroup/limits.h"

#include <sched.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"

namespace penstock::cgroup {
namespace {

// Version 1 reports "unlimited" as a number near INT64_MAX.
constexpr int64_t kUnlimitedBytes = int64_t{1} << 62;

bool ListHas(const std::string& list, const std::string& item) {
  return ("," + list + ",").find("," + item + ",") != std::string::npos;
}

// In these functions, an empty controller stands for the hierarchy of version 2.
std::optional<std::string> OwnGroup(const std::string& controller) {
  std::ifstream file("/proc/self/cgroup");
  for (std::string line; std::getline(file, line);) {
    const std::vector<std::string> fields = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (fields.size() == 3 && ListHas(fields[1], controller)) return fields[2] == "/" ? "" : fields[2];
  }
  return std::nullopt;
}

std::string UnescapeMountPath(const std::string& path) {
  return path == "/" ? "" : absl::StrReplaceAll(path, {{"\\040", " "}, {"\\011", "\t"}, {"\\134", "\\"}});
}

// The directories of the process's group and its ancestors. A container may mount only a subtree of the hierarchy.
std::vector<std::string> GroupDirectories(const std::string& controller) {
  std::vector<std::string> directories;
  const std::optional<std::string> group = OwnGroup(controller);
  if (!group || group->starts_with("/..")) return directories;  // outside of the cgroup namespace
  std::ifstream file("/proc/self/mountinfo");
  for (std::string line; std::getline(file, line);) {
    // ID PARENT DEVICE ROOT MOUNT_POINT OPTIONS... - TYPE SOURCE SUPER_OPTIONS
    const std::vector<std::string> fields = absl::StrSplit(line, ' ');
    if (fields.size() < 10) continue;
    const std::string& type = fields[fields.size() - 3];
    const bool matches =
        controller.empty() ? type == "cgroup2" : type == "cgroup" && ListHas(fields.back(), controller);
    const std::string root = UnescapeMountPath(fields[3]);
    if (!matches || !(*group + "/").starts_with(root + "/")) continue;
    const std::string mount_point = UnescapeMountPath(fields[4]);
    directories.push_back(mount_point);
    for (std::string path = group->substr(root.size()); !path.empty(); path.resize(path.rfind('/'))) {
      directories.push_back(mount_point + path);
    }
  }
  return directories;
}

// Returns 0 for "max".
int64_t ReadLimit(const std::string& directory, const char* name, int index = 0) {
  std::ifstream file(directory + "/" + name);
  int64_t number = 0;
  for (int i = 0; i <= index; ++i) file >> number;
  return file ? number : 0;
}

int AffinityCpus() {
  cpu_set_t mask;
  if (sched_getaffinity(0, sizeof(mask), &mask) == 0) return CPU_COUNT(&mask);
  return std::max(static_cast<int>(std::thread::hardware_concurrency()), 1);
}

Limits ReadProcessLimits() {
  Limits limits = {std::nullopt, AffinityCpus()};
  const auto limit_memory = [&limits](int64_t bytes) {
    if (bytes <= 0 || bytes >= kUnlimitedBytes) return;
    limits.memory_bytes = std::min(static_cast<uint64_t>(bytes), limits.memory_bytes.value_or(UINT64_MAX));
  };
  const auto limit_cpus = [&limits](int64_t quota, int64_t period) {
    if (quota > 0 && period > 0)
      limits.cpus = static_cast<int>(std::min<int64_t>(limits.cpus, (quota - 1) / period + 1));
  };
  for (const std::string& directory : GroupDirectories("")) {
    limit_memory(ReadLimit(directory, "memory.max"));
    limit_cpus(ReadLimit(directory, "cpu.max"), ReadLimit(directory, "cpu.max", 1));
  }
  for (const std::string& directory : GroupDirectories("memory")) {
    limit_memory(ReadLimit(directory, "memory.limit_in_bytes"));
  }
  for (const std::string& directory : GroupDirectories("cpu")) {
    limit_cpus(ReadLimit(directory, "cpu.cfs_quota_us"), ReadLimit(directory, "cpu.cfs_period_us"));
  }
  return limits;
}

}  // namespace

const Limits& ProcessLimits() {
  static const Limits limits = ReadProcessLimits();
  return limits;
}

}  // namespace penstock::cgroup
