#ifndef PENSTOCK_WORKER_MONITORING_ROUTES_H_
#define PENSTOCK_WORKER_MONITORING_ROUTES_H_

#include <memory>
#include <string>

#include "common/http/metrics_server.h"
#include "worker/worker.h"

namespace penstock::monitoring {

// See HealthServer::Start. penstock-worker adds its profiles as `extra_routes`.
absl::StatusOr<std::unique_ptr<MetricsServer>> Serve(const Worker& worker, const std::string& address,
                                                     BlockingHttpRoutes extra_routes = {});

}  // namespace penstock::monitoring

#endif  // PENSTOCK_WORKER_MONITORING_ROUTES_H_
