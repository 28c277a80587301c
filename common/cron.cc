#include "common/cron.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/cron_steps.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock {
namespace {

// February 29 falls on a given day of the week at most 40 years apart.
constexpr int kYearsLooked = 41;
constexpr int kLastYear = 9'999;
constexpr size_t kTextMax = 256;

struct Field {
  std::string_view name;
  uint32_t low = 0;
  uint32_t high = 0;
  std::string_view valid;
  std::array<std::string_view, 12> names = {};  // of the values from `low` on; empty: none
};
// In their order; the first may be missing.
constexpr Field kFields[] = {
    {"second", 0, 59, "0-59"},
    {"minute", 0, 59, "0-59"},
    {"hour", 0, 23, "0-23"},
    {"day of month", 1, 31, "1-31 or L"},
    {"month",
     1,
     12,
     "1-12 or JAN-DEC",
     {"JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"}},
    {"day of week", 0, 7, "0-7 or SUN-SAT", {"SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"}}};

std::optional<uint32_t> ValueOf(const Field& field, std::string_view text) {
  for (uint32_t i = 0; i < field.names.size(); ++i) {
    if (!field.names[i].empty() && absl::EqualsIgnoreCase(ToAbsl(text), ToAbsl(field.names[i]))) return field.low + i;
  }
  uint32_t value = 0;
  // Digits alone: no sign, no space.
  const bool digits = text.size() <= 4 && std::all_of(text.begin(), text.end(), absl::ascii_isdigit);
  if (!digits || !absl::SimpleAtoi(ToAbsl(text), &value)) return std::nullopt;
  if (value < field.low || value > field.high) return std::nullopt;
  return value;
}

absl::Status Wrong(const Field& field, std::string_view text, std::string_view why) {
  if (text == "?") {
    return absl::InvalidArgumentError(fmt::format(
        "{} \"?\" is Quartz syntax; use * instead, and use names for weekdays, because Quartz numbers them from 1",
        field.name));
  }
  return absl::InvalidArgumentError(
      fmt::format("{} \"{}\" {}; expected {}, a-b or *, each with an optional /step, or a list a,b", field.name, text,
                  why, field.valid));
}

// Adds the values of one item of a list.
absl::Status AddItem(const Field& field, std::string_view item, uint64_t* bits) {
  std::string_view range = item;
  uint32_t step = 1;
  const size_t slash = item.find('/');
  if (slash != std::string_view::npos) {
    range = item.substr(0, slash);
    const Field steps = {field.name, 1, field.high, "", {}};
    const std::optional<uint32_t> given = ValueOf(steps, item.substr(slash + 1));
    if (!given) return Wrong(field, item, fmt::format("has a step outside the range 1 to {}", field.high));
    step = *given;
  }
  uint32_t low = field.low, high = field.high;
  if (range != "*") {
    const size_t dash = range.find('-');
    const std::optional<uint32_t> first = ValueOf(field, range.substr(0, dash));
    std::optional<uint32_t> last = dash == std::string_view::npos ? first : ValueOf(field, range.substr(dash + 1));
    // Sunday ends a week as well as it begins one.
    if (field.high == 7 && last == 0 && first != 0) last = 7;
    if (!first || !last) return Wrong(field, item, "is not valid");
    if (*first > *last) {
      return Wrong(field, item,
                   fmt::format("is a descending range; use {}-{},{}-{}", *first, field.high, field.low, *last));
    }
    low = *first;
    if (dash != std::string_view::npos || slash == std::string_view::npos) high = *last;
  }
  for (uint32_t value = low; value <= high; value += step) *bits |= uint64_t{1} << value;
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> ParseField(const Field& field, std::string_view text, bool* last_day) {
  uint64_t bits = 0;
  for (absl::string_view part : absl::StrSplit(ToAbsl(text), ',')) {
    const std::string_view item = ToStd(part);
    if (last_day != nullptr && (item == "L" || item == "l")) {
      *last_day = true;
    } else {
      RETURN_IF_ERROR(AddItem(field, item, &bits));
    }
  }
  return bits;
}

constexpr std::pair<std::string_view, std::string_view> kShortNames[] = {
    {"@hourly", "0 * * * *"},  {"@daily", "0 0 * * *"},  {"@midnight", "0 0 * * *"}, {"@weekly", "0 0 * * 0"},
    {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"}, {"@annually", "0 0 1 1 *"}};

std::vector<std::string> FieldsOf(std::string_view text) {
  return absl::StrSplit(ToAbsl(text), absl::ByAnyChar(" \t"), absl::SkipEmpty());
}

bool Has(uint64_t bits, int value) { return (bits >> value & 1) != 0; }

}  // namespace

absl::StatusOr<Cron> Cron::Parse(std::string_view text) {
  if (text.size() > kTextMax) {
    return absl::InvalidArgumentError(fmt::format("is longer than {} characters", kTextMax));
  }
  std::vector<std::string> fields = FieldsOf(text);
  if (!fields.empty() && (fields[0].starts_with("CRON_TZ=") || fields[0].starts_with("TZ="))) {
    return absl::InvalidArgumentError(
        fmt::format("cannot contain a time zone; remove \"{}\", and set time_zone (--zone {})", fields[0],
                    fields[0].substr(fields[0].find('=') + 1)));
  }
  if (!fields.empty() && fields[0].starts_with("@")) {
    const auto* found = std::find_if(std::begin(kShortNames), std::end(kShortNames), [&](const auto& pair) {
      return fields.size() == 1 && absl::EqualsIgnoreCase(fields[0], ToAbsl(pair.first));
    });
    if (found == std::end(kShortNames)) {
      return absl::InvalidArgumentError(
          fmt::format("unknown macro \"{}\"; expected @hourly, @daily, @midnight, @weekly, @monthly, @yearly or "
                      "@annually; for a fixed period, use an interval instead of cron",
                      text));
    }
    fields = absl::StrSplit(ToAbsl(found->second), ' ');
  }
  if (fields.size() == 5) fields.insert(fields.begin(), "0");
  if (fields.size() != 6) {
    return absl::InvalidArgumentError(fmt::format(
        "has {} fields; expected five (\"minute hour day-of-month month day-of-week\"), or six with seconds first",
        fields.size()));
  }
  Cron cron;
  uint64_t* const bits[] = {&cron.seconds_, &cron.minutes_, &cron.hours_, &cron.days_, &cron.months_, &cron.weekdays_};
  for (size_t i = 0; i < std::size(kFields); ++i) {
    ASSIGN_OR_RETURN(*bits[i], ParseField(kFields[i], fields[i], bits[i] == &cron.days_ ? &cron.last_day_ : nullptr));
  }
  if (Has(cron.weekdays_, 7)) cron.weekdays_ |= 1;
  cron.any_day_ = fields[3].starts_with('*');
  cron.any_weekday_ = fields[5].starts_with('*');
  if (!cron.NextCivil(absl::CivilSecond(2000, 1, 1))) {
    return absl::InvalidArgumentError(fmt::format(
        "\"{}\" never fires: that day does not exist in the selected months; use L for the last day of a month", text));
  }
  return cron;
}

std::string StepsOf(std::string_view text) {
  const std::vector<std::string> fields = FieldsOf(text);
  if (fields.size() < 5 || fields.size() > 6) return "";
  std::vector<std::string> steps;
  for (size_t i = 0; i < fields.size(); ++i) {
    const Field& field = kFields[i + 6 - fields.size()];
    for (const std::string& item : std::vector<std::string>(absl::StrSplit(fields[i], ','))) {
      const size_t slash = item.find('/');
      if (slash == std::string::npos || item.find('-') < slash || item.starts_with('*')) continue;
      steps.push_back(
          fmt::format("{} {} means {}-{}{}", field.name, item, item.substr(0, slash), field.high, item.substr(slash)));
    }
  }
  return absl::StrJoin(steps, ", ");
}

bool Cron::MeansDay(absl::CivilDay day) const {
  const bool by_day = Has(days_, day.day()) || (last_day_ && absl::CivilMonth(day + 1) != absl::CivilMonth(day));
  // absl counts from Monday.
  const bool by_weekday = Has(weekdays_, (static_cast<int>(absl::GetWeekday(day)) + 1) % 7);
  return any_day_ || any_weekday_ ? by_day && by_weekday : by_day || by_weekday;
}

std::optional<absl::CivilSecond> Cron::NextCivil(absl::CivilSecond after) const {
  absl::CivilSecond time = after + 1;
  const absl::civil_year_t year_end = std::min<absl::civil_year_t>(time.year() + kYearsLooked, kLastYear + 1);
  // What is not meant is passed over as a whole: a month, a day, an hour, a minute.
  while (time.year() < year_end) {
    if (!Has(months_, time.month())) {
      time = absl::CivilMonth(time) + 1;
    } else if (!MeansDay(absl::CivilDay(time))) {
      time = absl::CivilDay(time) + 1;
    } else if (!Has(hours_, time.hour())) {
      time = absl::CivilHour(time) + 1;
    } else if (!Has(minutes_, time.minute())) {
      time = absl::CivilMinute(time) + 1;
    } else if (!Has(seconds_, time.second())) {
      ++time;
    } else {
      return time;
    }
  }
  return std::nullopt;
}

std::optional<absl::Time> Cron::Next(absl::Time after, const TimeZone& zone) const {
  constexpr uint64_t kEveryHour = (uint64_t{1} << 24) - 1;
  // Whole seconds: what is between two of them is before the second.
  const absl::Time second = absl::FromUnixSeconds(absl::ToUnixSeconds(after));
  return hours_ == kEveryHour ? NextOfRhythm(second, zone) : NextOfDay(second, zone);
}

std::optional<absl::Time> Cron::NextOfDay(absl::Time after, const TimeZone& zone) const {
  std::optional<absl::CivilSecond> local = zone.At(after).time;
  while (true) {
    local = NextCivil(*local);
    if (!local) return std::nullopt;
    const absl::Time time = zone.FirstAt(*local);
    // Otherwise it is a local time that came before already, or that was made up for at the end of a gap.
    if (time > after) return time;
  }
}

// Between two changes of the clock local time goes on like time itself.
std::optional<absl::Time> Cron::NextOfRhythm(absl::Time after, const TimeZone& zone) const {
  while (true) {
    const absl::CivilSecond local = zone.At(after).time;
    const std::optional<absl::CivilSecond> next = NextCivil(local);
    if (!next) return std::nullopt;
    const absl::Time time = after + absl::Seconds(*next - local);
    const std::optional<absl::Time> change = zone.NextChange(after);
    if (!change || time < *change) return time;
    // From the change on by its new local time; the change itself may be meant.
    const absl::CivilSecond changed = zone.At(*change).time;
    const std::optional<absl::CivilSecond> then = NextCivil(changed - 1);
    if (!then) return std::nullopt;
    if (*then == changed) return *change;
    after = *change;
  }
}

}  // namespace penstock
