#ifndef PENSTOCK_TESTS_SIMULATION_SCENARIO_SCRIPT_TEXT_H_
#define PENSTOCK_TESTS_SIMULATION_SCENARIO_SCRIPT_TEXT_H_

#include <stdexcept>
#include <string>

#include "absl/status/status.h"
#include "broker/model/types.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker {

// Three decimals are enough to see what a time is, and stable.
inline std::string Seconds(Span span) {
  std::string text = fmt::format("{:.3f}", static_cast<double>(span) / kSecond);
  while (text.back() == '0') text.pop_back();
  if (text.back() == '.') text.pop_back();
  return text + "s";
}

inline Span SpanOf(const std::string& text) {
  const auto duration = ParseDuration(text);
  if (!duration.ok()) throw std::runtime_error("not a time: " + text);
  return ToMicros(*duration);
}

inline std::string ErrorLine(const absl::Status& status) {
  return fmt::format("{}: {}", absl::StatusCodeToString(status.code()), std::string(status.message()));
}

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_SIMULATION_SCENARIO_SCRIPT_TEXT_H_
