#include "broker/monitoring/http_server.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/numbers.h"
#include "common/profiling/routes.h"
#include "common/status.h"
#include "common/version.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

HttpReply ProbeReply(bool passed, std::string_view state, std::string_view reason) {
  if (passed) return {200, fmt::format("{}\n", state)};
  return {503, fmt::format("not {}: {}\n", state, reason)};
}

HttpReply ProbeLeader(const Health& health, const HttpQuery& query) {
  bool leads = std::find(health.leads.begin(), health.leads.end(), true) != health.leads.end();
  for (const auto& [name, value] : query) {
    size_t partition = 0;
    if (query.size() > 1 || name != "partition" || !absl::SimpleAtoi(value, &partition) ||
        partition >= health.leads.size()) {
      return {400,
              fmt::format("400: the only parameter is partition, a number from 0 to {}\n", health.leads.size() - 1)};
    }
    leads = health.leads[partition];
  }
  if (!health.live) return ProbeReply(false, "live", health.reason);
  return leads ? HttpReply{200, "leader\n"} : HttpReply{503, "not leader\n"};
}

HttpReply ProbeBroker(const Health& health, std::string_view path, const HttpQuery& query) {
  if (path == "/healthz") return ProbeReply(health.live, "live", health.reason);
  if (path == "/readyz") return ProbeReply(health.live && health.ready, "ready", health.reason);
  if (path == "/servingz") {
    return ProbeReply(health.live && health.not_serving.empty(), "serving",
                      health.live ? health.not_serving : health.reason);
  }
  if (path == "/leaderz") return ProbeLeader(health, query);
  return {404, "404: see /\n"};
}

std::string IndexPage(const HttpOptions& options) {
  std::string page = fmt::format("penstock-broker {}: /metrics /healthz /readyz /servingz /leaderz", kVersion);
  for (const auto& route : options.routes) page += " " + route.first;
  if (options.profiling) page += " /debug/pprof/profile /debug/pprof/heap";
  if (!options.web_url.empty()) page += "\ndashboard and JSON: " + options.web_url;
  return page + "\n";
}

}  // namespace

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(HttpOptions options, std::function<Health()> health,
                                                              std::function<std::string()> metrics) {
  const auto probes = [health = std::move(health), index = IndexPage(options)](std::string_view path,
                                                                               const HttpQuery& query) {
    return path == "/" ? HttpReply{200, index} : ProbeBroker(health(), path, query);
  };
  auto server = MetricsServer::Start({.address = options.address,
                                      .connections_max = options.connections_max,
                                      .idle_time = options.idle_time,
                                      .metrics = std::move(metrics),
                                      .routes = std::move(options.routes),
                                      .blocking_routes = profiling::SetUpRoutes(options.profiling, "http.profiling"),
                                      .probes = probes});
  RETURN_IF_ERROR(Annotate(server.status(), "http.address"));
  return std::unique_ptr<HttpServer>(new HttpServer(*std::move(server)));
}

}  // namespace penstock::broker
