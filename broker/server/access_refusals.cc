#include "broker/server/access_refusals.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_replace.h"
#include "common/logging.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

constexpr size_t kRefusalSeriesMax = 200;
constexpr size_t kRefusalsInNotice = 5;
constexpr absl::Duration kRefusalLogInterval = absl::Seconds(10);
constexpr int kRefusalNoticeMinutes = 5;

}  // namespace

void AccessRefusals::Add(Key key, const std::string& address, std::string_view method, std::string_view error,
                         absl::Duration now) {
  const std::string who = key.principal.empty() ? "(unknown)" : key.principal;
  uint64_t total = 0;
  {
    MutexLock lock(mu_);
    if (tallies_.size() >= kRefusalSeriesMax && !tallies_.contains(key)) key.principal = "_other";
    Tally& tally = tallies_[key];
    total = ++tally.total;
    tally.address = address;
    tally.last = now;
    if (now < tally.logged + kRefusalLogInterval) return;
    tally.logged = now;
  }
  LogFor("access").warn("call rejected who={} reason={} caller={} method={} total={} error=\"{}\"", who, key.reason,
                        address, method, total, error);
}

std::map<AccessRefusals::Key, uint64_t> AccessRefusals::Totals() const {
  // These start at 0, so that Prometheus sees their first increase.
  std::map<Key, uint64_t> totals = {{{"", "no_token"}, 0}, {{"", "unknown_token"}, 0}};
  MutexLock lock(mu_);
  for (const auto& [key, tally] : tallies_) totals[key] = tally.total;
  return totals;
}

std::string AccessRefusals::Notice(absl::Duration now) const {
  std::multimap<absl::Duration, std::string> by_age;
  {
    MutexLock lock(mu_);
    for (const auto& [key, tally] : tallies_) {
      if (now - tally.last > absl::Minutes(kRefusalNoticeMinutes)) continue;
      by_age.emplace(now - tally.last,
                     fmt::format("{} from {} ({})", key.principal.empty() ? "a caller" : key.principal, tally.address,
                                 absl::StrReplaceAll(key.reason, {{"_", " "}})));
    }
  }
  if (by_age.empty()) return "";
  std::vector<std::string> callers;
  for (const auto& [age, caller] : by_age) {
    if (callers.size() < kRefusalsInNotice) callers.push_back(caller);
  }
  std::sort(callers.begin(), callers.end());
  if (by_age.size() > callers.size()) callers.push_back(fmt::format("and {} more", by_age.size() - callers.size()));
  return fmt::format("{} in the last {} minutes to {}", kNoticePrefix, kRefusalNoticeMinutes, fmt::join(callers, ", "));
}

}  // namespace penstock::broker
