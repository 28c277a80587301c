#ifndef PENSTOCK_BROKER_API_WARNINGS_CONVERT_H_
#define PENSTOCK_BROKER_API_WARNINGS_CONVERT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

absl::StatusOr<DismissWarningCommand> ToCommand(const v1::DismissWarningRequest& request, const ApiLimits& limits);

void ShowWarning(const std::string& queue, const Warning& warning, v1::Warning* out);
void ShowWarnings(const QueueView& queue, Time now, v1::Queue* out);

// Adds the newest warnings of these queues to the notices.
void AddWarningNotices(const std::vector<const QueueView*>& queues, Time now, v1::BrokerStatus* out);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_WARNINGS_CONVERT_H_
