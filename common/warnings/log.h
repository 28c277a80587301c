#ifndef PENSTOCK_COMMON_WARNINGS_LOG_H_
#define PENSTOCK_COMMON_WARNINGS_LOG_H_

// The warnings of the C++ library, penstock-worker and the relay. Thread-safe.

#include <optional>
#include <string>
#include <string_view>

namespace penstock {

// Logs "MESSAGE [warning CODE]" and returns that line, unless the user ignores the warning or it was logged for this
// subject in the last hour. A message states the effect and then the remedy, and contains no payloads, keys or secrets.
// List the codes that the library raises in log.cc, so that IgnoreWarning accepts them.
std::optional<std::string> LogWarning(std::string_view component, std::string_view code, std::string_view subject,
                                      std::string_view message);

// Whether LogWarning would log now. Lets callers skip an expensive check.
bool IsWarningDue(std::string_view code, std::string_view subject);

// Forgets what was logged and ignored, and reads the environment again.
void ResetWarningsForTest();

}  // namespace penstock

#endif  // PENSTOCK_COMMON_WARNINGS_LOG_H_
