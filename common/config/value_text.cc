#include "common/config/value_text.h"

#include <algorithm>
#include <utility>

#include "common/edit_distance.h"
#include "fmt/format.h"

namespace penstock {

std::string ExactSize(uint64_t bytes) {
  static constexpr std::pair<uint64_t, const char*> kUnits[] = {
      {1ull << 40, "TiB"},       {1ull << 30, "GiB"},   {1ull << 20, "MiB"}, {1ull << 10, "KiB"},
      {1'000'000'000'000, "TB"}, {1'000'000'000, "GB"}, {1'000'000, "MB"}};
  for (const auto& [unit, name] : kUnits) {
    if (bytes > 0 && bytes % unit == 0) return fmt::format("{} {}", bytes / unit, name);
  }
  return fmt::format("{} B", bytes);
}

std::string ExactDuration(absl::Duration duration) {
  static constexpr std::pair<absl::Duration, const char*> kUnits[] = {
      {absl::Hours(1), "h"},         {absl::Minutes(1), "m"},       {absl::Seconds(1), "s"},
      {absl::Milliseconds(1), "ms"}, {absl::Microseconds(1), "us"}, {absl::Nanoseconds(1), "ns"}};
  const absl::Duration day = absl::Hours(24);
  if (duration >= 2 * day && duration % day == absl::ZeroDuration()) return fmt::format("{}d", duration / day);
  std::string text;
  for (const auto& [unit, name] : kUnits) {
    const int64_t count = absl::IDivDuration(duration, unit, &duration);
    if (count != 0) text += fmt::format("{}{}", count, name);
  }
  return text.empty() ? "0s" : text;
}

std::string NearestOf(std::string_view word, const std::vector<std::string>& candidates) {
  std::string nearest;
  size_t least = std::max<size_t>(2, word.size() / 3) + 1;
  for (const std::string& candidate : candidates) {
    const size_t distance = EditDistance(word, candidate);
    // A short candidate is "near" to every short word.
    if (distance < least && distance < candidate.size()) {
      least = distance;
      nearest = candidate;
    }
  }
  return nearest;
}

}  // namespace penstock
