#ifndef PENSTOCK_COMMON_LOG_MESSAGE_H_
#define PENSTOCK_COMMON_LOG_MESSAGE_H_

#include <string>
#include <string_view>
#include <vector>

#include "fmt/format.h"

namespace penstock {

struct LogField {
  std::string_view name;  // points into the format string
  std::string value;
};

struct LogMessage {
  std::string text;
  std::vector<LogField> fields;
};

// Formats a message and extracts its fields: each name=value or name="value" in `format`. Only `format` is parsed, so
// an argument can neither start nor end a field. A format with positional or nested arguments has no fields.
LogMessage VFormatLogMessage(fmt::string_view format, fmt::format_args args);

template <class... Args>
LogMessage FormatLogMessage(fmt::format_string<const Args&...> format, const Args&... args) {
#if FMT_VERSION >= 100000
  return VFormatLogMessage(format.get(), fmt::make_format_args(args...));
#else
  return VFormatLogMessage(format, fmt::make_format_args(args...));
#endif
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_LOG_MESSAGE_H_
