#include "worker/examples/report/case_time.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <string>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "worker/examples/report/junit_elements.h"

namespace penstock::report {
namespace {

constexpr double kSecondsMax = 1e9;

// Without what else separates thousands: blanks of all widths, and the Swiss apostrophe.
std::string WithoutBlanks(std::string_view text) {
  if (text.find_first_not_of("0123456789.,") == std::string_view::npos) return std::string(text);
  return absl::StrReplaceAll(ToAbsl(text),
                             {{" ", ""}, {"\u00A0", ""}, {"\u2009", ""}, {"\u202F", ""}, {"'", ""}, {"\u2019", ""}});
}

// Whether `whole` is a number in groups of three digits behind each `separator`: "1,234,567".
bool IsGrouped(std::string_view whole, char separator) {
  const size_t first = whole.find(separator);
  if (first == 0 || first > 3 || whole[0] == '0') return false;
  for (size_t i = 0; i < whole.size(); ++i) {
    const bool separates = i >= first && (i - first) % 4 == 0;
    if (separates ? whole[i] != separator : !absl::ascii_isdigit(static_cast<unsigned char>(whole[i]))) return false;
  }
  return (whole.size() - first) % 4 == 0;
}

char Other(char separator) { return separator == '.' ? ',' : '.'; }

// The decimal mark of a number; 0 when it does not tell.
char MarkIn(std::string_view number) {
  const size_t last = number.find_last_of(".,");
  if (last == std::string_view::npos) return 0;
  const char separator = number[last];
  if (number.find(Other(separator)) != std::string_view::npos) return separator;
  const bool grouped = IsGrouped(number, separator);
  if (number.find(separator) != last) return grouped ? Other(separator) : 0;  // Several separate thousands.
  return grouped ? 0 : separator;
}

std::optional<double> ParseNumber(std::string_view text, DecimalMark known_mark) {
  std::string number = WithoutBlanks(text);
  char mark = MarkIn(number);
  if (mark == 0) mark = static_cast<char>(known_mark);
  if (mark == 0) mark = number.find(',') < number.find('.') ? ',' : '.';
  const size_t whole_size = std::min(number.find(mark), number.size());
  if (const char thousands = Other(mark); number.find(thousands) != std::string::npos) {
    if (!IsGrouped(std::string_view(number).substr(0, whole_size), thousands)) return std::nullopt;
    number.erase(std::remove(number.begin(), number.end(), thousands), number.end());
  }
  std::replace(number.begin(), number.end(), ',', '.');
  double value = 0;
  const auto [end, error] = std::from_chars(number.data(), number.data() + number.size(), value);
  if (error != std::errc() || end != number.data() + number.size() || !std::isfinite(value)) return std::nullopt;
  return value;
}

// Takes a unit off the end of `text` and returns how many seconds it has.
double TakeUnit(std::string_view* text) {
  if (!text->ends_with('s')) return 1;
  text->remove_suffix(1);
  const bool milliseconds = text->ends_with('m');
  if (milliseconds) text->remove_suffix(1);
  *text = Trim(*text);
  return milliseconds ? 1e-3 : 1;
}

}  // namespace

DecimalMark MarkOf(std::string_view time) {
  time = Trim(time);
  TakeUnit(&time);
  return static_cast<DecimalMark>(MarkIn(WithoutBlanks(time)));
}

bool NeedsMark(std::string_view time) {
  return time.find_first_of(".,") != std::string_view::npos && MarkOf(time) == DecimalMark::kUnknown;
}

std::optional<absl::Duration> ParseCaseTime(std::string_view text, DecimalMark mark) {
  text = Trim(text);
  const double unit = TakeUnit(&text);
  double seconds = 0;
  // Hours and minutes stand in front of colons.
  for (size_t colon = text.find(':'); colon != std::string_view::npos; colon = text.find(':')) {
    const std::optional<double> part = ParseNumber(text.substr(0, colon), mark);
    if (!part.has_value()) return std::nullopt;
    seconds = (seconds + *part) * 60;
    text.remove_prefix(colon + 1);
  }
  const std::optional<double> rest = ParseNumber(text, mark);
  if (!rest.has_value()) return std::nullopt;
  seconds = (seconds + *rest) * unit;
  return absl::Seconds(std::clamp(seconds, 0.0, kSecondsMax));
}

}  // namespace penstock::report
