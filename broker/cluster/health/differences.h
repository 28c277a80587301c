#ifndef PENSTOCK_BROKER_CLUSTER_HEALTH_DIFFERENCES_H_
#define PENSTOCK_BROKER_CLUSTER_HEALTH_DIFFERENCES_H_

#include <map>
#include <string>
#include <vector>

#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker::health {

// A serialized internal.v1.Settings for each broker name.
using SettingsByBroker = std::map<std::string, std::string>;

struct Differences {
  std::vector<v1::SettingDifference> settings;
  std::vector<std::string> problems;  // for those that callers would notice
};

// A setting is compared among the brokers whose version has it.
Differences CompareSettings(const SettingsByBroker& brokers);

}  // namespace penstock::broker::health

#endif  // PENSTOCK_BROKER_CLUSTER_HEALTH_DIFFERENCES_H_
