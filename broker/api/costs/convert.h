#ifndef PENSTOCK_BROKER_API_COSTS_CONVERT_H_
#define PENSTOCK_BROKER_API_COSTS_CONVERT_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "broker/api/fields.h"
#include "broker/core/costs/commands.h"
#include "google/protobuf/map.h"

namespace penstock::v1 {
class ReportCostRequest;
}  // namespace penstock::v1

namespace penstock::broker::costs {

inline constexpr size_t kMaxUnitBytes = 64;

absl::Status CheckAmounts(const FieldPath& field, const google::protobuf::Map<std::string, uint64_t>& amounts);
absl::StatusOr<ReportCommand> ToReport(const v1::ReportCostRequest& request);

}  // namespace penstock::broker::costs

#endif  // PENSTOCK_BROKER_API_COSTS_CONVERT_H_
