#ifndef PENSTOCK_BROKER_API_ADMIN_CONVERT_THROTTLE_H_
#define PENSTOCK_BROKER_API_ADMIN_CONVERT_THROTTLE_H_

// Throttles in the core's words and back: ThrottleService.

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/api/costs/convert.h"
#include "broker/api/tasks/convert.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock::broker {

absl::StatusOr<ThrottleCommand> ToCommand(const v1::CreateThrottleRequest& request, const ApiLimits& limits);
absl::StatusOr<ThrottleCommand> ToCommand(const v1::UpdateThrottleRequest& request, const ApiLimits& limits);
absl::StatusOr<ThrottleCommand> ToCommand(const v1::ResetThrottleRequest& request, const ApiLimits& limits);
inline auto ToCommand(const v1::GetThrottleRequest& request, const ApiLimits& limits) {
  return ToNamedCommand<ThrottleCommand>(ThrottleVerb::kGet, request, limits);
}
inline auto ToCommand(const v1::DeleteThrottleRequest& request, const ApiLimits& limits) {
  return ToNamedCommand<ThrottleCommand>(ThrottleVerb::kDelete, request, limits);
}
inline auto ToCommand(const v1::ListThrottlesRequest& request, const ApiLimits& limits) {
  return ToNamePage<ListThrottlesCommand>(request, "ListThrottles", limits);
}
inline auto ToCommand(const v1::ReportCostRequest& request, const ApiLimits&) { return costs::ToReport(request); }

// Names of groups and keys are left out: see MeterView::sample.
void ToProto(const ThrottleView& throttle, v1::Throttle* out);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_CONVERT_THROTTLE_H_
