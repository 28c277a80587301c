#ifndef PENSTOCK_BROKER_CLUSTER_HEALTH_FINDINGS_H_
#define PENSTOCK_BROKER_CLUSTER_HEALTH_FINDINGS_H_

#include <string>
#include <vector>

namespace penstock::broker::health {

// Lines for Cluster.problems and Cluster.notices.
struct Findings {
  std::vector<std::string> problems;
  std::vector<std::string> notices;
};

}  // namespace penstock::broker::health

#endif  // PENSTOCK_BROKER_CLUSTER_HEALTH_FINDINGS_H_
