#ifndef PENSTOCK_CLIENT_CLI_STATUS_SCREEN_H_
#define PENSTOCK_CLIENT_CLI_STATUS_SCREEN_H_

// What `penstock status` and `penstock top` show, as text.

#include <string>

#include "absl/time/time.h"

namespace penstock::v1 {
class CacheStats;
class GetStatusResponse;
class QueueStats;
class Worker;
}  // namespace penstock::v1

namespace penstock::cli {

enum class QueueOrder { kOldest, kAvailable, kRunning, kDead, kIn, kOut, kName };

struct ScreenOptions {
  std::string endpoint;
  absl::Time now;
  int columns = 0;  // 0: nothing is cut
  int rows = 0;     // 0: all queues and workers are shown
  bool color = false;
  bool headers = true;
  QueueOrder order = QueueOrder::kOldest;  // kOldest: as the broker sent them
};

std::string RenderStatus(const v1::GetStatusResponse& status, const ScreenOptions& options);

// Whether the broker reports a problem.
bool HasProblems(const v1::GetStatusResponse& status);

// ", 3 blocked" for a list of counts, or empty if no task is blocked.
std::string BlockedSuffix(const v1::QueueStats& stats);

// The types that a worker handles.
std::string WorkerTypesText(const v1::Worker& worker);

// The counts of a result cache, on one line.
std::string CacheSummary(const v1::CacheStats& cache);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_STATUS_SCREEN_H_
