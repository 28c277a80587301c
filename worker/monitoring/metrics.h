#ifndef PENSTOCK_WORKER_MONITORING_METRICS_H_
#define PENSTOCK_WORKER_MONITORING_METRICS_H_

// A worker's Prometheus metrics. Names, labels and buckets are the same in all four libraries.

#include <array>
#include <cstdint>
#include <map>
#include <string>

#include "absl/time/time.h"
#include "worker/health.h"

namespace penstock::monitoring {

enum class AttemptOutcome { kCompleted, kFailed, kSnoozed, kReleased, kCancelled, kLost };
inline constexpr std::array kAttemptOutcomeNames = {"completed", "failed", "snoozed", "released", "cancelled", "lost"};

inline constexpr std::array kHandlerBucketsMs = {1,     5,     10,    25,     50,     100,    250,     500,
                                                 1'000, 2'500, 5'000, 10'000, 30'000, 60'000, 300'000, 1'800'000};

// The attempts of one task type.
struct AttemptStats {
  void Record(AttemptOutcome outcome, absl::Duration duration);

  std::array<uint64_t, kAttemptOutcomeNames.size()> outcomes = {};
  std::array<uint64_t, kHandlerBucketsMs.size() + 1> buckets = {};  // not cumulative
  absl::Duration total;
};

struct WorkerMetrics {
  WorkerHealth health;
  int slots = 0;
  uint64_t reconnects = 0;
  std::map<std::string, AttemptStats> attempts;  // by task type, whose characters need no escaping
};

// Returns Prometheus's text format.
std::string FormatMetrics(const WorkerMetrics& metrics);

}  // namespace penstock::monitoring

#endif  // PENSTOCK_WORKER_MONITORING_METRICS_H_
