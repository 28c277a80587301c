#ifndef PENSTOCK_BROKER_MONITORING_HTTP_SERVER_H_
#define PENSTOCK_BROKER_MONITORING_HTTP_SERVER_H_

// The broker's HTTP port, for scrapers and probes:
//   /metrics  Prometheus text
//   /healthz  200 while the process does its work (liveness), else 503 and why
//   /readyz   200 while enqueues are accepted (readiness), else 503 and why
//   /servingz 200 while the broker serves calls and is caught up, else 503 and why
//   /leaderz  200 while the broker leads any partition, or the one in ?partition=N, else 503
//   /         the version, these paths, and where the dashboard is
// and /debug/pprof/* and HttpOptions::routes.
// GET, HEAD and OPTIONS, which probes use as they use GET.
//
// No TLS and no login: for loopback and trusted networks (see http.allow_remote).

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/http/metrics_server.h"

namespace penstock::broker {

struct Health {
  bool live = true;                  // false: only a restart helps
  bool ready = true;                 // false: enqueues are refused
  std::string reason;                // why not, for people
  std::string not_serving = {};      // why /servingz fails; empty: it succeeds
  std::vector<bool> leads = {true};  // by partition
};

struct HttpOptions {
  std::string address = "127.0.0.1:7421";       // port 0: any that is free
  size_t connections_max = 64;                  // of one more another gives way
  absl::Duration idle_time = absl::Minutes(1);  // a connection on which nothing moves for so long ends; whole seconds
  std::string web_url = {};                     // of the dashboard, which the first page names; empty: there is none
  bool allow_remote = false;                    // the address need not be a loopback address
  std::map<std::string, HttpHandler, std::less<>> routes = {};  // additional paths
  bool profiling = false;
};

class HttpServer {
 public:
  // Listens from then on. `health` is asked by the server's thread, and must not block; `metrics` makes the text of
  // /metrics, on a thread of its own. InvalidArgument for an address that is none, Unavailable if it is taken.
  static absl::StatusOr<std::unique_ptr<HttpServer>> Start(HttpOptions options, std::function<Health()> health,
                                                           std::function<std::string()> metrics);
  int port() const { return server_->port(); }

 private:
  explicit HttpServer(std::unique_ptr<MetricsServer> server) : server_(std::move(server)) {}

  const std::unique_ptr<MetricsServer> server_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MONITORING_HTTP_SERVER_H_
