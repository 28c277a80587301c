#ifndef PENSTOCK_BROKER_KUBERNETES_NODE_ZONE_H_
#define PENSTOCK_BROKER_KUBERNETES_NODE_ZONE_H_

#include <string>

namespace penstock::broker::kubernetes {

// The node's label topology.kubernetes.io/zone. Logs a warning and returns an empty string if the label cannot be
// read, because a broker must also start while the API server is down.
std::string ZoneOfNode(const std::string& node);

}  // namespace penstock::broker::kubernetes

#endif  // PENSTOCK_BROKER_KUBERNETES_NODE_ZONE_H_
