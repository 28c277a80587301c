#ifndef PENSTOCK_COMMON_LOGGING_H_
#define PENSTOCK_COMMON_LOGGING_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/log_message.h"
#include "spdlog/logger.h"

namespace penstock {

struct LogOptions {
  // trace, debug, info, warn, error or off; per component as in "info,engine=debug". Default info.
  std::string level = "info";
  // text or json (one object a line). Default text.
  std::string format = "text";
  // A file to append to. Default: standard error.
  std::string file;
};

// InvalidArgument unless `level` is as LogOptions.level has to be.
absl::Status ValidateLogLevel(const std::string& level);

// Sets up logging for the process. Call once, before the first LogFor. InvalidArgument names a wrong level or format.
absl::Status SetUpLogging(const LogOptions& options);

// Opens LogOptions.file again, if there is one. On failure, logging continues in the previous file. Thread-safe.
absl::Status ReopenLogFile();

// Replaces spdlog's logging methods with ones that keep a message's fields (log_message.h) for the JSON format.
class FieldLogger final : public spdlog::logger {
 public:
  using spdlog::logger::logger;

  template <class... Args>
  void log(spdlog::level::level_enum severity, fmt::format_string<const Args&...> format, const Args&... args) {
    if (!should_log(severity)) return;
    const LogMessage message = FormatLogMessage(format, args...);
    Write(severity, message.text, message.fields);
  }
  template <class... Args>
  void trace(fmt::format_string<const Args&...> format, const Args&... args) {
    log(spdlog::level::trace, format, args...);
  }
  template <class... Args>
  void debug(fmt::format_string<const Args&...> format, const Args&... args) {
    log(spdlog::level::debug, format, args...);
  }
  template <class... Args>
  void info(fmt::format_string<const Args&...> format, const Args&... args) {
    log(spdlog::level::info, format, args...);
  }
  template <class... Args>
  void warn(fmt::format_string<const Args&...> format, const Args&... args) {
    log(spdlog::level::warn, format, args...);
  }
  template <class... Args>
  void error(fmt::format_string<const Args&...> format, const Args&... args) {
    log(spdlog::level::err, format, args...);
  }
  template <class... Args>
  void critical(fmt::format_string<const Args&...> format, const Args&... args) {
    log(spdlog::level::critical, format, args...);
  }

  void Write(spdlog::level::level_enum severity, std::string_view text, const std::vector<LogField>& fields);
};

// The logger of a component, for instance "engine": made at the first call, alive until the process ends. A line is a
// fact, then fields: LogFor("engine").info("lease expired queue={} task={}", queue, task). Payloads are never logged.
FieldLogger& LogFor(std::string_view component);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_LOGGING_H_
