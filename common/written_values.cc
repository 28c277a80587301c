#include "common/written_values.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock {
namespace {

std::string_view Stripped(std::string_view text) { return ToStd(absl::StripAsciiWhitespace(ToAbsl(text))); }

// `text` as `form` has it, where each 0 stands for a digit.
bool HasForm(std::string_view text, std::string_view form) {
  return text.size() == form.size() && std::equal(text.begin(), text.end(), form.begin(), [](char c, char f) {
           return f == '0' ? std::isdigit(static_cast<unsigned char>(c)) != 0 : c == f;
         });
}

}  // namespace

absl::StatusOr<uint64_t> ParseCount(std::string_view text) {
  std::string given(Stripped(text));
  if (given.starts_with('+')) given.erase(0, 1);
  const std::string digits = absl::StrReplaceAll(given, {{",", ""}});
  uint64_t count = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), count);
  // With commas only as they are printed: 1,5 is another number in other countries.
  if (error != std::errc() || end != digits.data() + digits.size() ||
      (given != digits && given != FormatCount(count))) {
    return absl::InvalidArgumentError(fmt::format("'{}' is not a non-negative integer", text));
  }
  return count;
}

absl::StatusOr<absl::Time> ParseTime(std::string_view text) {
  constexpr size_t kDateSize = 10;
  const std::string_view given = Stripped(text);
  std::string_view date = given.substr(0, kDateSize);
  std::string_view clock = given.substr(date.size());
  if (HasForm(date, "0000-00-00") && (clock.empty() || clock[0] == 'T' || clock[0] == 't' || clock[0] == ' ')) {
    clock.remove_prefix(std::min<size_t>(clock.size(), 1));
    const size_t clock_end = std::min(clock.find_first_not_of("0123456789:.,"), clock.size());
    std::string zone(Stripped(clock.substr(clock_end)));
    // date(1) writes fractions behind a comma where the locale has one.
    std::string civil = fmt::format("{}T{}", date, clock.empty() ? "00:00" : clock.substr(0, clock_end));
    std::replace(civil.begin(), civil.end(), ',', '.');
    if (zone == "UTC" || zone == "GMT" || zone == "z") zone = "Z";
    absl::Time time;
    for (const char* format : {"%Y-%m-%dT%H:%M:%E*S%Ez", "%Y-%m-%dT%H:%M%Ez", "%Y-%m-%dT%H%Ez"}) {
      if (!zone.empty() && absl::ParseTime(format, civil + zone, &time, nullptr)) return time;
      if (zone.empty() && absl::ParseTime(format, civil + "Z", &time, nullptr)) {
        return absl::InvalidArgumentError(
            fmt::format("'{}' has no time zone; use {}Z for UTC, or add an offset: {}+01:00", text, civil, civil));
      }
    }
  }
  return absl::InvalidArgumentError(fmt::format(
      "invalid time '{}'; expected a value such as 2026-11-22T15:04:05Z or 2026-11-22T15:04:05+01:00", text));
}

}  // namespace penstock
