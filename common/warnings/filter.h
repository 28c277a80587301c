#ifndef PENSTOCK_COMMON_WARNINGS_FILTER_H_
#define PENSTOCK_COMMON_WARNINGS_FILTER_H_

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/time/time.h"

namespace penstock {

// Decides which warnings are logged. Times are elapsed times. Not thread-safe.
class WarningFilter {
 public:
  static constexpr absl::Duration kInterval = absl::Hours(1);
  // Further subjects in one interval share one entry per code.
  static constexpr size_t kMaxSubjects = 1000;

  // `ignored` has the form "code,code:subject". It may contain the codes of other libraries.
  explicit WarningFilter(std::string_view ignored);

  // An empty subject stands for all subjects.
  void Ignore(std::string_view code, std::string_view subject) { ignored_.emplace(code, subject); }
  bool IsDue(std::string_view code, std::string_view subject, absl::Duration now) const;
  // Returns whether the warning is due, and if so starts its interval.
  bool Admit(std::string_view code, std::string_view subject, absl::Duration now);

 private:
  using Key = std::pair<std::string, std::string>;

  Key EntryFor(std::string_view code, std::string_view subject) const;

  std::set<Key> ignored_;
  std::map<Key, absl::Duration> logged_;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_WARNINGS_FILTER_H_
