#ifndef PENSTOCK_TESTS_FEATURES_INTEGRATION_PROCESS_CONSTANTS_H_
#define PENSTOCK_TESTS_FEATURES_INTEGRATION_PROCESS_CONSTANTS_H_

#include <string>

#include "absl/time/time.h"
#include "tests/support/project_paths.h"

namespace penstock {

// A timeout that only ends a test that hangs.
inline constexpr absl::Duration kLong = absl::Minutes(3);
inline const std::string kBin = BuildPath("bin/");

}  // namespace penstock

#endif  // PENSTOCK_TESTS_FEATURES_INTEGRATION_PROCESS_CONSTANTS_H_
