#include "worker/monitoring/metrics.h"

#include <cmath>
#include <numeric>
#include <string_view>

#include "common/prometheus_text.h"

namespace penstock::monitoring {
namespace {

std::string FormatOutcomes(const WorkerMetrics& metrics) {
  constexpr std::string_view kName = "penstock_worker_attempts_total";
  std::string text = prometheus_text::Header(kName, "counter", "Attempts ended, by task type and outcome.");
  for (const auto& [type, stats] : metrics.attempts) {
    for (size_t i = 0; i < stats.outcomes.size(); ++i) {
      text += prometheus_text::Sample(kName, {{"type", type}, {"outcome", kAttemptOutcomeNames[i]}},
                                      static_cast<double>(stats.outcomes[i]));
    }
  }
  return text;
}

std::string FormatHandlerTimes(const WorkerMetrics& metrics) {
  const std::string name = "penstock_worker_handler_seconds";
  std::string text =
      prometheus_text::Header(name, "histogram", "Time from the start of a handler to the outcome of its attempt.");
  for (const auto& [type, stats] : metrics.attempts) {
    auto counts = stats.buckets;
    std::partial_sum(counts.begin(), counts.end(), counts.begin());
    if (counts.back() == 0) continue;
    for (size_t i = 0; i < counts.size(); ++i) {
      const std::string bound =
          prometheus_text::Number(i < kHandlerBucketsMs.size() ? kHandlerBucketsMs[i] / 1e3 : HUGE_VAL);
      text +=
          prometheus_text::Sample(name + "_bucket", {{"type", type}, {"le", bound}}, static_cast<double>(counts[i]));
    }
    text += prometheus_text::Sample(name + "_sum", {{"type", type}}, absl::ToDoubleSeconds(stats.total));
    text += prometheus_text::Sample(name + "_count", {{"type", type}}, static_cast<double>(counts.back()));
  }
  return text;
}

}  // namespace

void AttemptStats::Record(AttemptOutcome outcome, absl::Duration duration) {
  size_t bucket = 0;
  while (bucket < kHandlerBucketsMs.size() && duration > absl::Milliseconds(kHandlerBucketsMs[bucket])) ++bucket;
  ++buckets[bucket];
  ++outcomes[static_cast<size_t>(outcome)];
  total += duration;
}

std::string FormatMetrics(const WorkerMetrics& metrics) {
  std::string text;
  const auto add = [&text](std::string_view name, std::string_view kind, std::string_view help, uint64_t value) {
    text += prometheus_text::Header(name, kind, help) + prometheus_text::Sample(name, {}, static_cast<double>(value));
  };
  const WorkerHealth& health = metrics.health;
  add("penstock_worker_slots", "gauge", "Tasks that the worker can run at once.", metrics.slots);
  add("penstock_worker_busy_slots", "gauge", "Slots in use by running handlers.", health.running - health.stuck);
  add("penstock_worker_stuck_handlers", "gauge", "Handlers still running after their run timeout.", health.stuck);
  add("penstock_worker_connected", "gauge", "1 while the worker is connected to a broker.", health.connected);
  add("penstock_worker_draining", "gauge", "1 once the worker has stopped taking tasks.", health.draining);
  add("penstock_worker_reconnects_total", "counter", "Connections to a broker after the first one.",
      metrics.reconnects);
  return text + FormatOutcomes(metrics) + FormatHandlerTimes(metrics);
}

}  // namespace penstock::monitoring
