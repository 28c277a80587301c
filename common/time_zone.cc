#include "common/time_zone.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdio>
#include <cstdlib>
#include <iterator>
#include <map>
#include <regex>
#include <tuple>
#include <utility>

#include "common/coding.h"
#include "common/input.h"
#include "common/mutex.h"
#include "fmt/format.h"

namespace penstock {
namespace {

// Offsets are smaller (RFC 8536 allows 26 hours).
constexpr int kOffsetMax = 26 * 3'600;

int64_t SinceEpoch(absl::CivilSecond local) { return local - absl::CivilSecond(1970, 1, 1); }

// The counts in a header, in their order there.
struct Header {
  uint8_t version = 0;
  uint32_t utc_flags = 0, standard_flags = 0, leaps = 0, changes = 0, kinds = 0, letters = 0;
  uint64_t body(uint64_t time_bytes) const {
    return uint64_t{changes} * (time_bytes + 1) + uint64_t{kinds} * 6 + letters + leaps * (time_bytes + 4) +
           standard_flags + utc_flags;
  }
};

std::optional<Header> ReadHeader(Decoder* decoder) {
  if (decoder->Raw(4) != "TZif") return std::nullopt;
  Header header;
  header.version = decoder->Byte();
  decoder->Raw(15);
  for (uint32_t* count :
       {&header.utc_flags, &header.standard_flags, &header.leaps, &header.changes, &header.kinds, &header.letters}) {
    *count = decoder->Big32();
  }
  return header;
}

// What holds for ever, as POSIX's variable TZ says it: "CET-1CEST,M3.5.0,M10.5.0/3". Names are letters, or anything in
// <>; a moment is a day of the year, or a day of a week of a month, and a time on it.
const std::regex& FormOfRule() {
  static const std::regex& form = *new std::regex([] {
    const std::string name = "([A-Za-z]+|<[^>]+>)";
    const std::string time = "([+-]?[0-9]{1,3}(?::[0-5][0-9]){0,2})";
    const std::string day = "(J?)([0-9]{1,3})|M(0?[1-9]|1[0-2])[.]([1-5])[.]([0-6])";
    const std::string moment = ",(?:" + day + ")(?:/" + time + ")?";
    return name + time + "(?:" + name + time + "?" + moment + moment + ")?";
  }());
  return form;
}
constexpr size_t kRuleMax = 128;

// Of [+-]hh[:mm[:ss]].
int ToSeconds(const std::string& time) {
  int hours = 0, minutes = 0, seconds = 0;
  std::sscanf(time.c_str(), "%d:%d:%d", &hours, &minutes, &seconds);
  return hours * 3'600 + (time.starts_with('-') ? -1 : 1) * (minutes * 60 + seconds);
}

constexpr size_t kZoneNameMax = 64;
constexpr size_t kZoneFileMax = 1 << 20;
constexpr size_t kZonesKept = 256;

// Parts with '/' between them, none of which leads out of the folder, or is written in several ways.
bool IsPlainName(std::string_view name) {
  return !name.empty() && name.size() <= kZoneNameMax && name.front() != '/' && name.back() != '/' &&
         name.find("//") == std::string_view::npos && name != "localtime" &&
         std::all_of(name.begin(), name.end(), [](unsigned char c) {
           return std::isalnum(c) != 0 || c == '/' || c == '_' || c == '-' || c == '+';
         });
}

// Which file it is, and of when: an upgrade of tzdata puts others in their places.
using FileStamp = std::tuple<ino_t, off_t, int64_t, int64_t, int64_t, int64_t>;
std::optional<FileStamp> StampOf(const std::string& path) {
  struct stat file {};
  if (stat(path.c_str(), &file) != 0 || !S_ISREG(file.st_mode)) return std::nullopt;
  return FileStamp(file.st_ino, file.st_size, file.st_mtim.tv_sec, file.st_mtim.tv_nsec, file.st_ctim.tv_sec,
                   file.st_ctim.tv_nsec);
}

// Zones that were read, by their files. Names that are not found leave nothing here.
struct ReadZones {
  Mutex mu;
  std::map<std::string, std::pair<FileStamp, std::shared_ptr<const TimeZone>>> zones ABSL_GUARDED_BY(mu);
};

// Null: there is none.
std::shared_ptr<const TimeZone> ReadZone(std::string_view name) {
  static ReadZones& read = *new ReadZones;
  const char* folder = std::getenv("TZDIR");
  const std::string path = fmt::format("{}/{}", folder != nullptr ? folder : "/usr/share/zoneinfo", name);
  const std::optional<FileStamp> stamp = StampOf(path);
  if (!stamp) return nullptr;
  MutexLock lock(read.mu);
  const auto known = read.zones.find(path);
  if (known != read.zones.end() && known->second.first == *stamp) return known->second.second;
  const absl::StatusOr<std::string> text = ReadFile(path, kZoneFileMax);
  absl::StatusOr<TimeZone> zone = text.ok() ? TimeZone::Parse(*text) : text.status();
  if (!zone.ok()) return nullptr;
  if (read.zones.size() >= kZonesKept) read.zones.erase(read.zones.begin());
  auto& [read_stamp, read_zone] = read.zones[path];
  read_stamp = *stamp;
  read_zone = std::make_shared<const TimeZone>(*std::move(zone));
  return read_zone;
}

}  // namespace

TimeZone::TimeZone() : kinds_{{0, "UTC"}} {}

// --- reading ---

std::optional<TimeZone::Rule> TimeZone::ParseRule(std::string_view text) {
  std::match_results<std::string_view::const_iterator> found;
  if (text.size() > kRuleMax || !std::regex_match(text.begin(), text.end(), found, FormOfRule())) return std::nullopt;
  const auto name = [&](size_t part) {
    const std::string quoted = found[part];
    return quoted.starts_with('<') ? quoted.substr(1, quoted.size() - 2) : quoted;
  };
  // Offsets count westwards here.
  Rule rule;
  rule.standard = {-ToSeconds(found[2]), name(1)};
  if (!found[3].matched) return rule;
  rule.daylight = Kind{found[4].matched ? -ToSeconds(found[4]) : rule.standard.offset + 3'600, name(3)};
  size_t part = 5;  // its parts: J, day of the year, month, week, day of the week, time
  for (YearlyMoment* moment : {&rule.begin, &rule.end}) {
    const auto number = [&](size_t i) { return std::atoi(found[part + i].str().c_str()); };
    const bool by_month = found[part + 2].matched;
    moment->form = by_month ? 'M' : found[part].length() > 0 ? 'J' : 'N';
    moment->month = number(2);
    moment->week = number(3);
    moment->day = number(by_month ? 4 : 1);
    moment->seconds = found[part + 5].matched ? ToSeconds(found[part + 5]) : 2 * 3'600;
    if (moment->day > 365 || (moment->form == 'J' && moment->day == 0)) return std::nullopt;
    part += 6;
  }
  return rule;
}

absl::StatusOr<TimeZone> TimeZone::Parse(std::string_view file) {
  const absl::Status broken = absl::DataLossError("is not a valid tz database file");
  Decoder decoder(file);
  std::optional<Header> header = ReadHeader(&decoder);
  uint64_t time_bytes = 4;
  if (header && header->version >= '2') {
    // The same again, with times of 64 bits and the rule for all that follows.
    decoder.Raw(header->body(4));
    header = ReadHeader(&decoder);
    time_bytes = 8;
  }
  if (!header || header->kinds == 0 || header->kinds > 256) return broken;
  TimeZone zone;
  for (uint32_t i = 0; i < header->changes; ++i) {
    const int64_t time =
        time_bytes == 8 ? static_cast<int64_t>(decoder.Big64()) : int64_t{static_cast<int32_t>(decoder.Big32())};
    if (i > 0 && time <= zone.changes_.back()) return broken;
    zone.changes_.push_back(time);
  }
  for (char kind : decoder.Raw(header->changes)) {
    zone.becomes_.push_back(static_cast<uint8_t>(kind));
    if (zone.becomes_.back() >= header->kinds) return broken;
  }
  std::vector<size_t> names;
  zone.kinds_.clear();
  for (uint32_t i = 0; i < header->kinds; ++i) {
    const int offset = static_cast<int32_t>(decoder.Big32());
    decoder.Byte();  // whether it is daylight time
    names.push_back(decoder.Byte());
    if (offset < -kOffsetMax || offset > kOffsetMax || names.back() >= header->letters) return broken;
    zone.kinds_.push_back({offset, ""});
  }
  const std::string_view letters = decoder.Raw(header->letters);
  decoder.Raw(header->leaps * (time_bytes + 4) + header->standard_flags + header->utc_flags);
  if (!decoder.ok()) return broken;
  for (size_t i = 0; i < names.size(); ++i) {
    const std::string_view name = letters.substr(names[i]);
    zone.kinds_[i].abbreviation = name.substr(0, name.find('\0'));
  }
  if (time_bytes == 4) return zone;
  std::string_view rule = decoder.rest();
  if (!rule.starts_with('\n') || rule.find('\n', 1) == std::string_view::npos) return broken;
  rule = rule.substr(1, rule.find('\n', 1) - 1);
  if (rule.empty()) return zone;
  zone.rule_ = ParseRule(rule);
  if (!zone.rule_) return broken;
  return zone;
}

// --- asking ---

int64_t TimeZone::YearlyMoment::In(absl::civil_year_t year) const {
  absl::CivilDay date(year, 1, 1);
  if (form == 'M') {
    const absl::CivilDay first(year, month, 1);
    // absl counts from Monday.
    const int weekday = (static_cast<int>(absl::GetWeekday(first)) + 1) % 7;
    date = first + (day - weekday + 7) % 7 + 7 * (week - 1);
    while (absl::CivilMonth(date) != absl::CivilMonth(first)) date -= 7;
  } else {
    // J leaves February 29 out.
    const bool leap = absl::CivilDay(year + 1, 1, 1) - date == 366;
    date += form == 'N' ? day : day - 1 + (leap && day >= 60 ? 1 : 0);
  }
  return SinceEpoch(absl::CivilSecond(date)) + seconds;
}

TimeZone::Stretch TimeZone::ByRule(int64_t time) const {
  Stretch stretch{changes_.empty() ? INT64_MIN : changes_.back(), INT64_MAX, &rule_->standard};
  if (!rule_->daylight) return stretch;
  const absl::civil_year_t year = absl::ToCivilYear(absl::FromUnixSeconds(time), absl::UTCTimeZone()).year();
  std::array<std::pair<int64_t, bool>, 6> changes;  // when, and whether to daylight time
  for (int i = 0; i < 3; ++i) {
    // Each by the clock that holds until then.
    changes[2 * i] = {rule_->begin.In(year - 1 + i) - rule_->standard.offset, true};
    changes[2 * i + 1] = {rule_->end.In(year - 1 + i) - rule_->daylight->offset, false};
  }
  std::sort(changes.begin(), changes.end());
  for (const auto& [change, to_daylight] : changes) {
    if (change > time) {
      stretch.end = change;
      break;
    }
    stretch.begin = std::max(stretch.begin, change);
    stretch.kind = to_daylight ? &*rule_->daylight : &rule_->standard;
  }
  return stretch;
}

TimeZone::Stretch TimeZone::StretchAt(int64_t time) const {
  const auto next = std::upper_bound(changes_.begin(), changes_.end(), time);
  if (next == changes_.end() && rule_) return ByRule(time);
  Stretch stretch;
  stretch.kind =
      next == changes_.begin() ? &kinds_[0] : &kinds_[becomes_[static_cast<size_t>(next - changes_.begin() - 1)]];
  if (next != changes_.begin()) stretch.begin = *(next - 1);
  if (next != changes_.end()) stretch.end = *next;
  return stretch;
}

TimeZone::Local TimeZone::At(absl::Time time) const {
  const int64_t seconds = absl::ToUnixSeconds(time);
  const Kind& kind = *StretchAt(seconds).kind;
  return {absl::CivilSecond(1970, 1, 1) + (seconds + kind.offset), kind.offset, kind.abbreviation};
}

absl::Time TimeZone::FirstAt(absl::CivilSecond local) const {
  const int64_t wanted = SinceEpoch(local);
  // From before any moment that it could be.
  Stretch stretch = StretchAt(wanted - kOffsetMax);
  while (true) {
    const int64_t time = wanted - stretch.kind->offset;
    if (time < stretch.end) return absl::FromUnixSeconds(std::max(time, stretch.begin));
    stretch = StretchAt(stretch.end);
  }
}

std::optional<absl::Time> TimeZone::NextChange(absl::Time after) const {
  Stretch stretch = StretchAt(absl::ToUnixSeconds(after));
  while (stretch.end != INT64_MAX) {
    const Stretch next = StretchAt(stretch.end);
    if (next.kind->offset != stretch.kind->offset) return absl::FromUnixSeconds(stretch.end);
    stretch = next;
  }
  return std::nullopt;
}

absl::StatusOr<std::shared_ptr<const TimeZone>> FindTimeZone(std::string_view name) {
  static const auto* const utc = new std::shared_ptr<const TimeZone>(std::make_shared<TimeZone>());
  if (name == "UTC") return *utc;
  std::shared_ptr<const TimeZone> zone = IsPlainName(name) ? ReadZone(name) : nullptr;
  if (zone != nullptr) return zone;
  return absl::InvalidArgumentError(fmt::format(
      "unknown time zone \"{}\"; expected UTC or an IANA name such as Europe/Berlin (requires the tzdata package)",
      name.substr(0, kZoneNameMax)));
}

}  // namespace penstock
