#ifndef PENSTOCK_COMMON_WARNINGS_LOG_H_
#define PENSTOCK_COMMON_WARNINGS_LOG_H_

#include <string_view>

namespace penstock {

// Logs "MESSAGE [warning CODE]", unless the user ignores the warning or it was logged for this subject in the last
// hour. A message states the effect and then the remedy, and contains no payloads, keys or secrets. Thread-safe.
void LogWarning(std::string_view component, std::string_view code, std::string_view subject, std::string_view message);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_WARNINGS_LOG_H_
