#ifndef PENSTOCK_COMMON_UNAVAILABLE_RESULT_H_
#define PENSTOCK_COMMON_UNAVAILABLE_RESULT_H_

// A task whose work is done but whose result was lost completes with a reserved content type and no data. Whatever
// uses a result as a value must check for it.

#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace penstock {

inline constexpr std::string_view kUnavailableResultType = "application/vnd.penstock.unavailable";

inline bool IsUnavailableResult(std::string_view content_type) { return content_type == kUnavailableResultType; }

inline absl::Status UnavailableResultError(const std::string& task_id) {
  return absl::DataLossError("task " + task_id + " completed, but its result is unavailable; see the task's log");
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_UNAVAILABLE_RESULT_H_
