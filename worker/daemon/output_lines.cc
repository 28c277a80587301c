#include "worker/daemon/output_lines.h"

#include <algorithm>
#include <cstdint>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "common/status.h"

namespace penstock {
namespace {

constexpr std::string_view kEmitPrefix = "penstock-emit:";
constexpr std::string_view kEmitLinePrefix = "penstock-emit-line:";
constexpr std::string_view kCheckpointPrefix = "penstock-checkpoint:";
constexpr std::string_view kCostPrefix = "penstock-cost:";

}  // namespace

bool OutputLines::Matches(std::string_view line) {
  return line.starts_with(kEmitPrefix) || line.starts_with(kEmitLinePrefix) || line.starts_with(kCheckpointPrefix) ||
         line.starts_with(kCostPrefix);
}

void OutputLines::CheckPlainLine(std::string_view line) {
  const size_t at = std::min(line.find(kEmitPrefix), line.find(kEmitLinePrefix));
  if (at == std::string_view::npos || at == 0 || line[0] == '+' || line[at - 1] == '"' || line[at - 1] == '\'') return;
  error_.Update(
      absl::InvalidArgumentError("penstock-emit must begin its line, but other text precedes it; write a newline "
                                 "first, or disable progress bars"));
}

void OutputLines::Take(std::string_view line) {
  const size_t colon = line.find(':');
  const std::string_view prefix = line.substr(0, colon + 1);
  std::string_view text = line.substr(colon + 1);
  if (text.starts_with(' ')) text.remove_prefix(1);
  if (prefix == kCostPrefix) {
    error_.Update(Annotate(ReportCost(text), line.substr(0, colon)));
  } else if (error_.ok()) {
    error_ = Annotate(Write(prefix, text), line.substr(0, colon));
  }
}

absl::Status OutputLines::Write(std::string_view prefix, std::string_view text) {
  if (prefix.size() + 1 + text.size() >= kLineBytesMax) return absl::InvalidArgumentError("the line exceeds 16 MiB");
  if (prefix == kCheckpointPrefix) return save_(text);
  has_emitted_ = true;
  return prefix == kEmitPrefix ? context_.EmitJson(std::string(text)) : context_.Emit(std::string(text) + '\n');
}

absl::Status OutputLines::ReportCost(std::string_view text) {
  const size_t equals = text.find('=');
  int64_t amount = 0;
  if (equals == std::string_view::npos || !absl::SimpleAtoi(std::string(text.substr(equals + 1)), &amount)) {
    return absl::InvalidArgumentError("expected one unit and a whole number, as in tokens=1200");
  }
  std::string unit(text.substr(0, equals));
  absl::StripAsciiWhitespace(&unit);
  return context_.ReportCost(unit, amount);
}

}  // namespace penstock
