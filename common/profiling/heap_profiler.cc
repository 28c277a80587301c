#include "common/profiling/heap_profiler.h"

#include <dlfcn.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <cmath>
#include <sstream>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "common/clock.h"
#include "common/input.h"
#include "common/profiling/symbols.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::profiling {
namespace {

constexpr size_t kHeapDumpBytesMax = 256 << 20;

template <class T>
absl::Status WriteJemallocControl(const char* name, T value) {
  // Looked up at run time, because sanitizer builds and embedded brokers use other allocators.
  const auto control =
      reinterpret_cast<int (*)(const char*, void*, size_t*, void*, size_t)>(dlsym(RTLD_DEFAULT, "mallctl"));
  const int error = control == nullptr ? ENOENT : control(name, nullptr, nullptr, &value, sizeof(value));
  if (error == ENOENT) {
    return absl::UnimplementedError(
        "heap profiles require jemalloc, built with --enable-prof and without prof:false in MALLOC_CONF");
  }
  return absl::ErrnoToStatus(error, fmt::format("jemalloc's {} failed", name));
}

// Uses a memory file, because a container may have no writable directory.
absl::StatusOr<std::string> DumpHeap() {
  const int fd = memfd_create("heap-profile", MFD_CLOEXEC);
  if (fd < 0) return absl::ErrnoToStatus(errno, "cannot create a memory file");
  const absl::Cleanup close_file = [fd] { close(fd); };
  RETURN_IF_ERROR(WriteJemallocControl("prof.dump", fmt::format("/proc/self/fd/{}", fd).c_str()));
  return ReadAll(fd, kHeapDumpBytesMax);
}

// Omits the allocator's own frames, so that memory is attributed to the function that requested it.
Stack ParseHeapStack(std::istream& fields, const Mapping& allocator) {
  Stack stack;
  for (uintptr_t address = 0; fields >> std::hex >> address;) {
    if (address < allocator.start || address >= allocator.end) stack.push_back(address - 1);
  }
  return stack;
}

}  // namespace

absl::Status StartHeapSampling() { return WriteJemallocControl("prof.active", true); }

// See HEAP PROFILE FORMAT in jemalloc(3):
//
//   heap_v2/MEAN_SAMPLE_INTERVAL
//   @ RETURN_ADDRESS...
//     t*: OBJECTS: BYTES [...]
absl::StatusOr<Profile> ReadHeapProfile() {
  ASSIGN_OR_RETURN(const std::string dump, DumpHeap());
  ASSIGN_OR_RETURN(const std::vector<Mapping> mappings, ReadCodeMappings());
  Mapping allocator;
  for (const Mapping& mapping : mappings) {
    if (mapping.path.find("/libjemalloc") != std::string::npos) allocator = mapping;
  }
  Profile profile = {.sample_types = {{{"inuse_objects", "count"}, {"inuse_space", "bytes"}}},
                     .period_type = {"space", "bytes"},
                     .start = WallNow()};
  std::istringstream lines(dump);
  std::string line;
  if (!std::getline(lines, line, '/') || line != "heap_v2" || !(lines >> profile.period)) {
    return absl::InternalError("jemalloc wrote an unknown profile format; expected heap_v2");
  }
  Stack stack;
  while (std::getline(lines, line)) {
    std::istringstream fields(line);
    std::string kind;
    fields >> kind;
    if (kind == "@") stack = ParseHeapStack(fields, allocator);
    if (kind != "t*:" || stack.empty()) continue;
    double objects = 0, bytes = 0;
    char colon = 0;
    if (!(fields >> objects >> colon >> bytes))
      return absl::InternalError("invalid line in jemalloc's profile: " + line);
    if (objects == 0 || bytes == 0) continue;
    const double sample_probability = -std::expm1(-bytes / objects / static_cast<double>(profile.period));
    profile.Add(stack, std::llround(objects / sample_probability), std::llround(bytes / sample_probability));
  }
  return profile;
}

}  // namespace penstock::profiling
