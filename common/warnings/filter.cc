#include "common/warnings/filter.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"

namespace penstock {

WarningFilter::WarningFilter(std::string_view ignored) {
  for (const absl::string_view entry : absl::StrSplit(std::string(ignored), ',', absl::SkipWhitespace())) {
    Key key = absl::StrSplit(absl::StripAsciiWhitespace(entry), absl::MaxSplits(':', 1));
    ignored_.insert(std::move(key));
  }
}

bool WarningFilter::IsDue(std::string_view code, std::string_view subject, absl::Duration now) const {
  if (ignored_.contains(Key(code, "")) || ignored_.contains(Key(code, subject))) return false;
  const auto last = logged_.find(EntryFor(code, subject));
  return last == logged_.end() || now - last->second >= kInterval;
}

bool WarningFilter::Admit(std::string_view code, std::string_view subject, absl::Duration now) {
  if (!IsDue(code, subject, now)) return false;
  std::erase_if(logged_, [&](const auto& entry) { return now - entry.second >= kInterval; });
  logged_[EntryFor(code, subject)] = now;
  return true;
}

WarningFilter::Key WarningFilter::EntryFor(std::string_view code, std::string_view subject) const {
  Key key(code, subject);
  if (logged_.size() >= kMaxSubjects && !logged_.contains(key)) key.second.clear();
  return key;
}

}  // namespace penstock
