#ifndef PENSTOCK_BROKER_CLUSTER_HEALTH_REDUNDANCY_H_
#define PENSTOCK_BROKER_CLUSTER_HEALTH_REDUNDANCY_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace penstock::broker::health {

struct BrokerPlacement {
  std::string name;
  std::string host;
  bool in_sync = false;
  uint64_t boot = 0;      // 0: unknown
  std::string zone = {};  // empty: unknown
};

// Equal for hosts that are known to be one machine. Names are not resolved.
std::string FailureDomain(const std::string& host);

// Why the failure of one machine would stop commits or take away all copies of one. `copies`: what a commit needs.
// `on_loopback`: each broker counts as a machine.
std::vector<std::string> CheckRedundancy(const std::vector<BrokerPlacement>& brokers, uint32_t copies,
                                         bool on_loopback);

inline constexpr std::string_view kSharedMachinePhrase = "run on one machine despite their different addresses";
// Notices about brokers that have different addresses, but run on one kernel.
std::vector<std::string> FindSharedMachines(const std::vector<BrokerPlacement>& brokers);

}  // namespace penstock::broker::health

#endif  // PENSTOCK_BROKER_CLUSTER_HEALTH_REDUNDANCY_H_
