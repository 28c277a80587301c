#include "worker/relay/monitoring.h"

#include <functional>
#include <optional>
#include <string_view>

#include "common/logging.h"
#include "common/prometheus_text.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay {
namespace {

std::optional<double> OldestAgeSeconds(const SourceStats& stats) {
  if (!stats.oldest_age) return std::nullopt;
  return absl::ToDoubleSeconds(*stats.oldest_age);
}

std::string FormatRelayMetrics(const Relay& relay) {
  std::string text;
  const auto add = [&](std::string_view name, std::string_view help,
                       const std::function<std::optional<double>(const SourceStats&)>& read) {
    text += prometheus_text::Header(name, name.ends_with("_total") ? "counter" : "gauge", help);
    for (const SourceContext& source : relay.sources()) {
      if (const auto value = read(source.stats()))
        text += prometheus_text::Sample(name, {{"source", source.name()}}, *value);
    }
  };
  add("penstock_relay_up", "Whether the source is working.", &SourceStats::up);
  add("penstock_relay_paused", "Whether messages wait because the broker does not accept them.", &SourceStats::paused);
  add("penstock_relay_lag_messages", "Messages that have not been relayed.", &SourceStats::lag);
  add("penstock_relay_oldest_age_seconds", "Age of the oldest message that has not been relayed.", OldestAgeSeconds);
  add("penstock_relay_failed_rows", "Outbox rows that have an error.", &SourceStats::failed_rows);
  add("penstock_relay_enqueued_total", "Messages that the broker acknowledged to this relay.", &SourceStats::enqueued);
  add("penstock_relay_rejected_total", "Messages that could not become tasks.", &SourceStats::rejected);
  add("penstock_relay_gaps_total", "Times that the source deleted unread messages.", &SourceStats::gaps);
  add("penstock_relay_errors_total", "Failed attempts to use the source or the broker.", &SourceStats::errors);
  if (relay.worker() != nullptr) text += relay.worker()->metrics();
  return text;
}

HttpReply ProbeRelay(const Relay& relay, std::string_view path) {
  if (path == "/healthz") return {200, "ok\n"};
  if (path != "/readyz") return {404, "404: use /healthz, /readyz or /metrics\n"};
  std::string problems;
  for (const SourceContext& source : relay.sources()) {
    if (source.stats().up && !source.stopping()) continue;
    problems += fmt::format("source {} is down or cannot use the broker; see the relay's log\n", source.name());
  }
  if (relay.worker() != nullptr) {
    const WorkerHealth health = relay.worker()->health();
    if (!health.connected || health.draining) problems += "the handlers are disconnected or draining\n";
  }
  return problems.empty() ? HttpReply{200, "ok\n"} : HttpReply{503, problems};
}

}  // namespace

absl::StatusOr<std::unique_ptr<MetricsServer>> ServeMonitoring(const Relay& relay, const std::string& address) {
  auto server = MetricsServer::Start({
      .address = address,
      .metrics = [&relay] { return FormatRelayMetrics(relay); },
      .probes = [&relay](std::string_view path, const HttpQuery&) { return ProbeRelay(relay, path); },
  });
  if (!server.ok()) return Annotate(server.status(), "health_address");
  const std::string url = fmt::format("http://{}:{}", address.substr(0, address.rfind(':')), (*server)->port());
  LogFor("relay").info("health probe listening url={}", url);
  return server;
}

}  // namespace penstock::relay
