#ifndef PENSTOCK_COMMON_WARNINGS_IGNORE_H_
#define PENSTOCK_COMMON_WARNINGS_IGNORE_H_

#include <string_view>

#include "absl/status/status.h"

namespace penstock {

// Turns off a warning (docs/reference/warnings.md) in this process, for one subject such as a spool directory, or for
// all. PENSTOCK_IGNORE_WARNINGS=code,code:subject does the same. Accepts any code, and returns OK.
absl::Status IgnoreWarning(std::string_view code, std::string_view subject = {});

}  // namespace penstock

#endif  // PENSTOCK_COMMON_WARNINGS_IGNORE_H_
