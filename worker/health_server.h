#ifndef PENSTOCK_WORKER_HEALTH_SERVER_H_
#define PENSTOCK_WORKER_HEALTH_SERVER_H_

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "worker/worker.h"

namespace penstock {

class MetricsServer;

// Serves a worker's /healthz, /readyz and /metrics over plain HTTP until it is destroyed. Link penstock::health_server.
//
//   auto server = penstock::HealthServer::Start(worker, "0.0.0.0:7424");
//   if (!server.ok()) return server.status();
//   return worker.Run();
class HealthServer {
 public:
  // Register all handlers first. The worker must outlive the server. Port 0 picks a free port.
  // InvalidArgument: the address is malformed or cannot be bound.
  static absl::StatusOr<std::unique_ptr<HealthServer>> Start(const Worker& worker, const std::string& address);
  ~HealthServer();

  int port() const;

 private:
  explicit HealthServer(std::unique_ptr<MetricsServer> server);

  const std::unique_ptr<MetricsServer> server_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_HEALTH_SERVER_H_
