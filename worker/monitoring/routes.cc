#include "worker/monitoring/routes.h"

#include <utility>

#include "common/logging.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::monitoring {
namespace {

HttpReply ProbeWorker(const Worker& worker, std::string_view path) {
  if (path != "/healthz" && path != "/readyz") return {404, "404: use /healthz, /readyz or /metrics\n"};
  const WorkerHealth health = worker.health();
  const bool ready = health.live && health.connected && !health.draining;
  const bool passed = path == "/healthz" ? health.live : ready;
  return {passed ? 200U : 503U,
          fmt::format(R"({{"live":{},"ready":{},"connected":{},"draining":{},"running":{},"stuck":{}}})", health.live,
                      ready, health.connected, health.draining, health.running - health.stuck, health.stuck),
          "application/json"};
}

}  // namespace

absl::StatusOr<std::unique_ptr<MetricsServer>> Serve(const Worker& worker, const std::string& address,
                                                     BlockingHttpRoutes extra_routes) {
  auto server = MetricsServer::Start({
      .address = address,
      .metrics = [&worker] { return worker.metrics(); },
      .blocking_routes = std::move(extra_routes),
      .probes = [&worker](std::string_view path, const HttpQuery&) { return ProbeWorker(worker, path); },
  });
  if (!server.ok()) return InvalidField("health_address", ToStd(server.status().message()));
  const std::string url = fmt::format("http://{}:{}", address.substr(0, address.rfind(':')), (*server)->port());
  LogFor("worker").info("health probe listening url={}", url);
  return server;
}

}  // namespace penstock::monitoring
