#include "common/units.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/text.h"
#include "common/written_values.h"
#include "fmt/format.h"

namespace penstock {

namespace {

constexpr absl::Duration kDurationMax = absl::Hours(24 * 40'000);

// Takes a number off the front of `text`, and the blanks behind it. A comma is no point: 1,500 is another number in
// other countries.
std::string TakeNumber(std::string_view* text) {
  const size_t size = std::min(text->find_first_not_of("0123456789."), text->size());
  const std::string number(text->substr(0, size));
  text->remove_prefix(std::min(text->find_first_not_of(" \t", size), text->size()));
  return number;
}

// `count` of a unit that Abseil knows.
struct UnitOfTime {
  std::string_view name;
  const char* known;
  int count;
};
constexpr UnitOfTime kUnitsOfTime[] = {{"ns", "ns", 1},    {"us", "us", 1},      {"usec", "us", 1},  {"ms", "ms", 1},
                                       {"msec", "ms", 1},  {"s", "s", 1},        {"sec", "s", 1},    {"second", "s", 1},
                                       {"m", "m", 1},      {"min", "m", 1},      {"minute", "m", 1}, {"h", "h", 1},
                                       {"hr", "h", 1},     {"hour", "h", 1},     {"d", "h", 24},     {"day", "h", 24},
                                       {"w", "h", 7 * 24}, {"week", "h", 7 * 24}};

// Null: there is no such unit.
const UnitOfTime* FindUnitOfTime(std::string_view name) {
  if (name == "M") return nullptr;  // elsewhere these are months
  std::string word = absl::AsciiStrToLower(ToAbsl(name));
  if (word.size() > 2 && word.back() == 's') word.pop_back();
  for (const UnitOfTime& unit : kUnitsOfTime) {
    if (unit.name == word) return &unit;
  }
  return nullptr;
}

// `base` to the power of `power`. As GNU's tools have it: K is 1024, kB 1000.
struct UnitOfSize {
  std::string_view name;
  int base;
  int power;
};
constexpr UnitOfSize kUnitsOfSize[] = {
    {"", 1, 0},        {"b", 1, 0},       {"byte", 1, 0},    {"bytes", 1, 0},   {"k", 1'024, 1},   {"m", 1'024, 2},
    {"g", 1'024, 3},   {"t", 1'024, 4},   {"kib", 1'024, 1}, {"mib", 1'024, 2}, {"gib", 1'024, 3}, {"tib", 1'024, 4},
    {"pib", 1'024, 5}, {"eib", 1'024, 6}, {"kb", 1'000, 1},  {"mb", 1'000, 2},  {"gb", 1'000, 3},  {"tb", 1'000, 4}};

}  // namespace

absl::StatusOr<absl::Duration> ParseDuration(std::string_view text) {
  const auto wrong = [text] {
    return absl::InvalidArgumentError(
        fmt::format("invalid duration '{}'; expected a value such as 250ms, 30s, 5m, 1h30m or 7d", text));
  };
  std::string_view rest = ToStd(absl::StripAsciiWhitespace(ToAbsl(text)));
  if (rest == "0") return absl::ZeroDuration();
  if (rest.starts_with('+')) rest.remove_prefix(1);
  if (rest.empty()) return wrong();
  absl::Duration total;
  while (!rest.empty()) {
    std::string number = TakeNumber(&rest);
    // Abseil takes no more digits than these, which are nothing beside a nanosecond.
    if (const size_t point = number.find('.'); point != std::string::npos)
      number.resize(std::min(number.size(), point + 10));
    const size_t letters =
        static_cast<size_t>(std::find_if_not(rest.begin(), rest.end(), absl::ascii_isalpha) - rest.begin());
    const UnitOfTime* const unit = FindUnitOfTime(rest.substr(0, letters));
    absl::Duration part;
    if (unit == nullptr || !absl::ParseDuration(number + unit->known, &part)) return wrong();
    total += part * unit->count;
    rest.remove_prefix(std::min(rest.find_first_not_of(" \t", letters), rest.size()));
  }
  if (total > kDurationMax) return wrong();
  return total;
}

absl::StatusOr<uint64_t> ParseSize(std::string_view text) {
  if (const absl::StatusOr<uint64_t> bytes = ParseCount(text); bytes.ok()) return bytes;
  std::string_view rest = ToStd(absl::StripAsciiWhitespace(ToAbsl(text)));
  const std::string number = TakeNumber(&rest);
  long double bytes = 0;
  const auto [end, error] = std::from_chars(number.data(), number.data() + number.size(), bytes);
  for (const UnitOfSize& unit : kUnitsOfSize) {
    if (!absl::EqualsIgnoreCase(ToAbsl(rest), ToAbsl(unit.name))) continue;
    for (int i = 0; i < unit.power; ++i) bytes *= unit.base;
    // There is no half a byte.
    const bool whole = unit.power > 0 || bytes == std::floor(bytes);
    if (error != std::errc() || end != number.data() + number.size() || !whole || bytes >= 0x1p64L) break;
    return static_cast<uint64_t>(std::round(bytes));
  }
  return absl::InvalidArgumentError(
      fmt::format("invalid size '{}'; expected a value such as 4096, 64KiB, 1MiB or 2GiB", text));
}

std::string FormatDuration(absl::Duration duration) {
  if (duration < absl::ZeroDuration()) return "-" + penstock::FormatDuration(-duration);
  if (duration == absl::InfiniteDuration()) return "forever";
  const int64_t micros = absl::ToInt64Microseconds(duration);
  if (micros == 0) return "0s";
  if (micros < 1'000) return fmt::format("{}us", micros);
  if (micros < 1'000'000)
    return micros < 10'000 ? fmt::format("{:.2g}ms", micros / 1e3) : fmt::format("{}ms", micros / 1'000);
  const int64_t seconds = micros / 1'000'000;
  if (seconds < 10 && micros % 1'000'000 >= 100'000)
    return fmt::format("{:.1f}s", static_cast<double>(micros - micros % 100'000) / 1e6);
  auto pair = [](int64_t big, const char* big_unit, int64_t small, const char* small_unit) {
    return small == 0 ? fmt::format("{}{}", big, big_unit) : fmt::format("{}{} {}{}", big, big_unit, small, small_unit);
  };
  if (seconds < 60) return fmt::format("{}s", seconds);
  if (seconds < 3'600) return pair(seconds / 60, "m", seconds % 60, "s");
  if (seconds < 86'400) return pair(seconds / 3'600, "h", seconds % 3'600 / 60, "m");
  return pair(seconds / 86'400, "d", seconds % 86'400 / 3'600, "h");
}

std::string FormatSize(uint64_t bytes) {
  static constexpr const char* kUnits[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
  double value = static_cast<double>(bytes);
  int unit = 0;
  // What would be rounded up to a thousand is one of the next unit.
  while (value >= 999.5 && unit < 6) {
    value /= 1'024;
    ++unit;
  }
  if (unit == 0 || value == std::floor(value)) return fmt::format("{} {}", static_cast<uint64_t>(value), kUnits[unit]);
  return fmt::format("{:.3g} {}", value, kUnits[unit]);
}

std::string FormatCount(uint64_t count) {
  std::string text = std::to_string(count);
  for (int at = static_cast<int>(text.size()) - 3; at > 0; at -= 3) text.insert(static_cast<size_t>(at), ",");
  return text;
}

}  // namespace penstock
