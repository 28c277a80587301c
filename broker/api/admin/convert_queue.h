#ifndef PENSTOCK_BROKER_API_ADMIN_CONVERT_QUEUE_H_
#define PENSTOCK_BROKER_API_ADMIN_CONVERT_QUEUE_H_

// What operators call, in the core's words and back: AdminService.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/api/admin/rate_meter.h"
#include "broker/api/api_limits.h"
#include "broker/api/fields.h"
#include "broker/api/page_token.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

absl::StatusOr<QueueCommand> ToCommand(const v1::CreateQueueRequest& request, const ApiLimits& limits);
absl::StatusOr<QueueCommand> ToCommand(const v1::UpdateQueueRequest& request, const ApiLimits& limits);
absl::StatusOr<QueueCommand> ToCommand(const v1::PauseQueueRequest& request, const ApiLimits& limits);
absl::StatusOr<QueueCommand> ToCommand(const v1::ResumeQueueRequest& request, const ApiLimits& limits);
absl::StatusOr<QueueCommand> ToQueueCommand(QueueVerb verb, std::string_view name, const ApiLimits& limits,
                                            const FieldPath& field = FieldPath("name"));
inline auto ToCommand(const v1::GetQueueRequest& request, const ApiLimits& limits) {
  return ToQueueCommand(QueueVerb::kGet, request.name(), limits);
}
inline auto ToCommand(const v1::DrainQueueRequest& request, const ApiLimits& limits) {
  return ToQueueCommand(QueueVerb::kDrain, request.name(), limits);
}
inline auto ToCommand(const v1::PurgeQueueRequest& request, const ApiLimits& limits) {
  return ToQueueCommand(QueueVerb::kPurge, request.name(), limits);
}
inline auto ToCommand(const v1::DeleteQueueRequest& request, const ApiLimits& limits) {
  auto command = ToQueueCommand(QueueVerb::kDelete, request.name(), limits);
  if (command.ok()) command->force = command->end_pull_leases = request.force();
  return command;
}
absl::StatusOr<DeadTasksCommand> ToCommand(const v1::RedriveDeadTasksRequest& request, const ApiLimits& limits);
absl::StatusOr<DeadTasksCommand> ToCommand(const v1::PurgeDeadTasksRequest& request, const ApiLimits& limits);
absl::StatusOr<ListKeysCommand> ToCommand(const v1::ListKeysRequest& request, const ApiLimits& limits);
absl::StatusOr<ReleaseKeyCommand> ToCommand(const v1::ReleaseKeyRequest& request, const ApiLimits& limits);
absl::StatusOr<DrainWorkerCommand> ToCommand(const v1::DrainWorkerRequest& request, const ApiLimits& limits);

// How many queues and workers a status shows.
struct StatusSizes {
  size_t queues = 0;
  size_t workers = 0;
};
absl::StatusOr<StatusSizes> ToStatusSizes(const v1::GetStatusRequest& request, const ApiLimits& limits);

// A page of queues or workers is a part of a status.
absl::StatusOr<StatusCommand> ToCommand(const v1::ListQueuesRequest& request, const ApiLimits& limits);
absl::StatusOr<StatusCommand> ToCommand(const v1::ListWorkersRequest& request, const ApiLimits& limits);
// Phases of page tokens, so that a list refuses those of others. Those of ListTasks are lower.
inline constexpr uint8_t kWorkersPage = 'w';
inline constexpr uint8_t kKeysPage = 'k';

void ToProto(const QueueView& queue, const Rates& rates, Time now, v1::Queue* out);
void ToProto(const PauseView& pause, v1::QueuePause* out);
// Adds up; the oldest age is the greatest. Rates are set, types left alone.
void AddToTotals(const QueueView& queue, Time now, v1::QueueStats* totals);
void ToProto(const WorkerView& worker, v1::Worker* out);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ADMIN_CONVERT_QUEUE_H_
