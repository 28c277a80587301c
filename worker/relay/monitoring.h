#ifndef PENSTOCK_WORKER_RELAY_MONITORING_H_
#define PENSTOCK_WORKER_RELAY_MONITORING_H_

#include <memory>
#include <string>

#include "common/http/metrics_server.h"
#include "worker/relay/relay.h"

namespace penstock::relay {

// Serves /healthz, /readyz and /metrics. The relay must outlive the server.
absl::StatusOr<std::unique_ptr<MetricsServer>> ServeMonitoring(const Relay& relay, const std::string& address);

}  // namespace penstock::relay

#endif  // PENSTOCK_WORKER_RELAY_MONITORING_H_
