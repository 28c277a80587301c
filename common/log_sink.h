#ifndef PENSTOCK_COMMON_LOG_SINK_H_
#define PENSTOCK_COMMON_LOG_SINK_H_

// Controls what the clients and workers of this process log, including their warnings. Thread-safe.

#include <functional>
#include <string_view>

namespace penstock {

enum class LogLevel { kDebug, kInfo, kWarning, kError, kOff };

// The strings are valid until the sink returns.
struct LogEntry {
  LogLevel level = LogLevel::kInfo;
  std::string_view component = {};  // such as "client" or "worker"
  std::string_view message = {};
};

// Sends entries to `sink` instead of standard error; null restores that. Once this returns, the previous sink is no
// longer called. The sink receives one entry at a time while the library holds locks, so it must return quickly and
// must not call a Worker. Entries that it causes itself, or for which it throws, go to standard error.
void SetLogSink(std::function<void(const LogEntry&)> sink);

// Discards entries below `level`, with or without a sink. The default is kInfo.
void SetLogLevel(LogLevel level);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_LOG_SINK_H_
