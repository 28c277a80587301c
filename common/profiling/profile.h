#ifndef PENSTOCK_COMMON_PROFILING_PROFILE_H_
#define PENSTOCK_COMMON_PROFILING_PROFILE_H_

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace penstock::profiling {

// Code addresses, innermost first. A caller's address lies within its call instruction.
using Stack = std::vector<uintptr_t>;

// A profile of this process, before symbolization.
struct Profile {
  struct ValueType {
    const char* type;
    const char* unit;
  };

  void Add(const Stack& stack, int64_t count, int64_t amount) {
    std::array<int64_t, 2>& values = samples[stack];
    values[0] += count;
    values[1] += amount;
  }

  std::array<ValueType, 2> sample_types;  // of the count and the amount
  ValueType period_type;
  int64_t period = 0;
  absl::Time start;
  absl::Duration duration = {};
  std::map<Stack, std::array<int64_t, 2>> samples = {};
};

// Returns pprof's gzip-compressed profile.proto, including function names.
absl::StatusOr<std::string> EncodePprof(const Profile& profile);

}  // namespace penstock::profiling

#endif  // PENSTOCK_COMMON_PROFILING_PROFILE_H_
