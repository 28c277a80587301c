#include "client/cli/estimate_text.h"

#include <algorithm>
#include <cmath>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/cli/output.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

std::string Rounded(absl::Duration duration) {
  const double millis = absl::ToDoubleMilliseconds(duration);
  if (millis < 1) return "0s";
  // Whole minutes and hours above those.
  double unit = std::pow(10, std::floor(std::log10(millis)) - 1);
  if (duration >= absl::Minutes(1)) unit = 1'000;
  if (duration >= absl::Minutes(10)) unit = 60'000;
  if (duration >= absl::Hours(10)) unit = 3'600'000;
  return penstock::FormatDuration(absl::Milliseconds(std::round(millis / unit) * unit));
}

// "12", "about 12 (3 to 40)", "none".
std::string PositionText(const v1::QueuePosition& position) {
  if (position.high() == 0) return "none";
  if (position.low() == position.high()) return FormatCount(position.expected());
  return fmt::format("about {} ({} to {})", FormatCount(position.expected()), FormatCount(position.low()),
                     FormatCount(position.high()));
}

}  // namespace

std::string EstimateText(const v1::TimeEstimate& estimate) {
  const absl::Duration low = FromProto(estimate.low());
  const absl::Duration high = FromProto(estimate.high());
  if (high < absl::Milliseconds(1)) return "immediately";
  if (Rounded(low) == Rounded(high)) return Rounded(high);
  return fmt::format("about {} ({} to {})", Rounded(FromProto(estimate.expected())), Rounded(low), Rounded(high));
}

std::string EndText(const v1::QueuePause& pause, absl::Time now) {
  if (!pause.has_end_time()) return "until resumed";
  const absl::Duration left = std::max(FromProto(pause.end_time()) - now, absl::ZeroDuration());
  return "for another " + penstock::FormatDuration(left);
}

std::string ExplainLines(const CommandContext& context, const v1::ExplainTaskResponse& explain, int width) {
  Facts facts(width);
  std::string label = "waiting";
  bool will_start = explain.has_position();
  for (const v1::WaitReason& reason : explain.reasons()) {
    // The position says it with more care.
    if (reason.code() == v1::WaitReason::CODE_TURN) continue;
    if (reason.code() == v1::WaitReason::CODE_LEASED) label = "lease";
    if (reason.code() == v1::WaitReason::CODE_DEAD_LETTERED) will_start = false;
    facts.Add(label, Paint(Printable(reason.text()), Style::kYellow, context.Color()));
    label.clear();
    if (reason.task_ids_size() > 0 && !reason.throttle().empty()) {
      const std::vector<std::string> tasks(reason.task_ids().begin(), reason.task_ids().end());
      facts.Add("", "  by " + absl::StrJoin(tasks, ", "));
    }
  }
  facts.Add("cache", Printable(explain.cache()));
  if (!will_start) return facts.text;
  facts.Add("ahead", PositionText(explain.position()));
  facts.Add("starts", explain.has_starts_in() ? EstimateText(explain.starts_in()) : "unknown");
  return facts.text;
}

}  // namespace penstock::cli
