#include "broker/api/costs/convert.h"

#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock::broker::costs {

absl::Status CheckAmounts(const FieldPath& field, const google::protobuf::Map<std::string, uint64_t>& amounts) {
  constexpr size_t kMaxUnits = 8;
  constexpr uint64_t kMaxAmount = 1'000'000'000'000;
  RETURN_IF_ERROR(CheckCount(field, amounts.size(), kMaxUnits));
  for (const auto& [unit, amount] : amounts) {
    if (!CheckName(field, unit, kMaxUnitBytes).ok()) {
      return BadField(field, fmt::format("the unit '{}' must be 1 to {} characters of A-Z a-z 0-9 . _ : - /",
                                         CutEnd(unit, kMaxUnitBytes), kMaxUnitBytes));
    }
    if (amount > kMaxAmount) {
      return BadField(field, fmt::format("the amount of {} must be 0 to {}, got {}", unit, kMaxAmount, amount));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<ReportCommand> ToReport(const v1::ReportCostRequest& request) {
  ReportCommand command;
  ASSIGN_OR_RETURN(command.task, CheckTaskId(FieldPath("task_id"), request.task_id()));
  if (request.costs().empty()) return BadField(FieldPath("costs"), "is required");
  RETURN_IF_ERROR(CheckAmounts(FieldPath("costs"), request.costs()));
  command.token = FencingToken(request.fencing_token());
  command.totals.insert(request.costs().begin(), request.costs().end());
  return command;
}

}  // namespace penstock::broker::costs
