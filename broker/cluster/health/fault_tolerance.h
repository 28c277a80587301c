#ifndef PENSTOCK_BROKER_CLUSTER_HEALTH_FAULT_TOLERANCE_H_
#define PENSTOCK_BROKER_CLUSTER_HEALTH_FAULT_TOLERANCE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "broker/cluster/health/findings.h"
#include "broker/cluster/health/redundancy.h"
#include "penstock/v1/cluster_service.pb.h"

namespace penstock::broker::health {

struct EtcdVoter {
  std::vector<std::string> hosts;  // a broker on one of them tells the member's zone
  bool healthy = false;
};

struct Topology {
  std::vector<BrokerPlacement> brokers;
  std::vector<EtcdVoter> etcd;
  uint32_t copies = 1;  // that a commit needs now
  uint32_t wanted_copies = 1;
};

// Determines which failures lose and block no writes, and adds a problem for each zone whose loss would.
v1::FaultTolerance AssessFaultTolerance(const Topology& topology, Findings* findings);

}  // namespace penstock::broker::health

#endif  // PENSTOCK_BROKER_CLUSTER_HEALTH_FAULT_TOLERANCE_H_
