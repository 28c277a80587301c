#ifndef PENSTOCK_WORKER_RELAY_HEALTH_REPORT_H_
#define PENSTOCK_WORKER_RELAY_HEALTH_REPORT_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "worker/relay/source.h"

namespace penstock::relay {

struct HealthReport {
  std::string name;
  std::string kind;
  std::string queue;
  SourceStats stats;
  bool stopping = false;
  std::vector<std::string> gaps = {};
};

// Calls SourceService.ReportSource, and returns the source's owner id.
absl::StatusOr<std::string> SendHealthReport(Client& client, const HealthReport& report);

// The number of relays that report a source. Absent if the broker cannot tell.
std::optional<size_t> CountRelays(Client& client, const std::string& name, const std::string& queue);

// Whether a report failed because the broker has too many sources. That does not stop the relay.
bool CannotTrackSource(const absl::Status& status);

}  // namespace penstock::relay

#endif  // PENSTOCK_WORKER_RELAY_HEALTH_REPORT_H_
