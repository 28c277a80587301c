#include "worker/health_server.h"

#include <utility>

#include "common/status.h"
#include "worker/monitoring/routes.h"

namespace penstock {

absl::StatusOr<std::unique_ptr<HealthServer>> HealthServer::Start(const Worker& worker, const std::string& address) {
  ASSIGN_OR_RETURN(auto server, monitoring::Serve(worker, address));
  return std::unique_ptr<HealthServer>(new HealthServer(std::move(server)));
}

HealthServer::HealthServer(std::unique_ptr<MetricsServer> server) : server_(std::move(server)) {}

HealthServer::~HealthServer() = default;

int HealthServer::port() const { return server_->port(); }

}  // namespace penstock
