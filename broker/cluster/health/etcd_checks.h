#ifndef PENSTOCK_BROKER_CLUSTER_HEALTH_ETCD_CHECKS_H_
#define PENSTOCK_BROKER_CLUSTER_HEALTH_ETCD_CHECKS_H_

#include <string>

#include "broker/cluster/cluster_options.h"
#include "broker/cluster/etcd/snapshot.h"
#include "broker/cluster/etcd_client.h"
#include "broker/cluster/health/findings.h"

namespace penstock::broker::health {

// Whether this broker can use etcd, now and after any one machine fails. `on_loopback`: the whole cluster is on one
// machine by design, and each process counts as a machine.
Findings CheckEtcd(const etcd::Snapshot& snapshot, const EtcdFigures& requests, const ClusterOptions& options,
                   bool on_loopback);

// The cause and the remedy while requests to etcd fail.
std::string ExplainEtcdOutage(const EtcdFigures& requests, const ClusterOptions& options);

}  // namespace penstock::broker::health

#endif  // PENSTOCK_BROKER_CLUSTER_HEALTH_ETCD_CHECKS_H_
