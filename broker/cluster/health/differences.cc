#include "broker/cluster/health/differences.h"

#include <set>

#include "fmt/format.h"
#include "fmt/ranges.h"
#include "penstock/internal/v1/link.pb.h"

namespace penstock::broker::health {

Differences CompareSettings(const SettingsByBroker& brokers) {
  Differences out;
  std::map<std::string, std::map<std::string, std::vector<std::string>>> brokers_by_setting_and_value;
  std::set<std::string> affects_callers;
  for (const auto& [broker, bytes] : brokers) {
    internal::v1::Settings settings;
    if (!settings.ParseFromString(bytes)) {
      out.problems.push_back(
          fmt::format("the settings of broker {} cannot be compared. Check that they are valid UTF-8", broker));
      continue;
    }
    for (const auto& setting : settings.settings()) {
      brokers_by_setting_and_value[setting.name()][setting.value()].push_back(broker);
      if (setting.affects_callers()) affects_callers.insert(setting.name());
    }
  }
  for (const auto& [setting, brokers_by_value] : brokers_by_setting_and_value) {
    if (brokers_by_value.size() == 1) continue;
    v1::SettingDifference& difference = out.settings.emplace_back();
    difference.set_setting(setting);
    std::set<std::string> groups;
    for (const auto& [value, names] : brokers_by_value) {
      for (const std::string& name : names) (*difference.mutable_values())[name] = value;
      groups.insert(fmt::format("{}: {}", fmt::join(names, ", "), value));
    }
    if (!affects_callers.contains(setting)) continue;
    out.problems.push_back(
        fmt::format("{} differs between brokers ({}), which callers would notice after a failover. Use the same value "
                    "on all brokers",
                    setting, fmt::join(groups, "; ")));
  }
  return out;
}

}  // namespace penstock::broker::health
