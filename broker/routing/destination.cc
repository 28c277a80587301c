#include "broker/routing/destination.h"

#include <optional>
#include <utility>

#include "broker/api/access/claims.h"
#include "broker/api/fields.h"
#include "broker/api/route.h"
#include "common/protobuf_compat.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;
using Kind = Destination::Kind;

absl::StatusOr<Destination> ByField(Kind kind, const Message& request, size_t partitions) {
  const google::protobuf::FieldDescriptor& field = *request.GetDescriptor()->FindFieldByName("partition");
  const google::protobuf::Reflection& fields = *request.GetReflection();
  if (field.has_presence() && !fields.HasField(request, &field)) {
    return BadField(FieldPath("partition"),
                    fmt::format("is required, because the cluster has partitions 0 to {}", partitions - 1));
  }
  const uint32_t partition = fields.GetUInt32(request, &field);
  RETURN_IF_ERROR(CheckNumber(FieldPath("partition"), partition, 0, static_cast<int64_t>(partitions) - 1));
  return Destination{kind, static_cast<uint8_t>(partition)};
}

absl::StatusOr<Destination> ByTask(const Claim& claim, const Placement& placement) {
  if (!claim.subject && !claim.queues.empty()) return Destination{Kind::kOne, placement.Of(claim.queues.front())};
  if (!claim.subject) return absl::InternalError("route::ByTask needs a scope that names a task");
  const uint8_t partition = TaskId::Parse(claim.subject->id).value_or(TaskId()).partition();
  if (partition >= placement.partitions())
    return absl::NotFoundError(fmt::format("task {} not found", claim.subject->id));
  return Destination{Kind::kOne, partition};
}

// Partition 0 reports an invalid ID.
uint8_t PartitionOfFirstTask(const v1::WaitTasksRequest& request, const Placement& placement) {
  if (request.task_ids().empty()) return 0;
  const uint8_t partition = TaskId::Parse(request.task_ids(0)).value_or(TaskId()).partition();
  return partition < placement.partitions() ? partition : uint8_t{0};
}

// Empty if the claim names no specific queue.
std::optional<uint8_t> ClaimedPartition(const Claim& claim, const Placement& placement) {
  if (claim.queues.empty() || claim.queues.front() == kAllQueues) return std::nullopt;
  return placement.Of(claim.queues.front());
}

Destination ByName(Kind kind, const Method& method, const Message& request, const Placement& placement) {
  NameLookup lookup = method.route.lookup(request);
  const uint8_t partition =
      lookup.queue ? placement.Of(*lookup.queue) : ClaimedPartition(ClaimOf(method, request), placement).value_or(0);
  return {kind, partition, std::move(lookup.request)};
}

}  // namespace

absl::StatusOr<Destination> DestinationOf(const Method& method, const Message& request, const Placement& placement) {
  switch (method.route.kind) {
    case RouteRule::Kind::kQueue:
      return Destination{Kind::kOne, ClaimedPartition(ClaimOf(method, request), placement).value_or(0)};
    case RouteRule::Kind::kTask:
      return ByTask(ClaimOf(method, request), placement);
    case RouteRule::Kind::kFirstTask:
      return Destination{Kind::kOne, PartitionOfFirstTask(*MessageAs<v1::WaitTasksRequest>(&request), placement)};
    case RouteRule::Kind::kFirstPartition:
      return Destination{Kind::kOne, 0};
    case RouteRule::Kind::kAnyPartition:
      return Destination{Kind::kAny};
    case RouteRule::Kind::kPartitionField:
      return ByField(Kind::kOne, request, placement.partitions());
    case RouteRule::Kind::kLocalMember:
      return ByField(Kind::kHere, request, placement.partitions());
    case RouteRule::Kind::kThisBroker:
      return Destination{Kind::kHere};
    case RouteRule::Kind::kExistingName:
      return ByName(Kind::kHolder, method, request, placement);
    case RouteRule::Kind::kNewName:
      return ByName(Kind::kNewName, method, request, placement);
    case RouteRule::Kind::kQueueOrFanOut:
      if (const auto partition = ClaimedPartition(ClaimOf(method, request), placement))
        return Destination{Kind::kOne, *partition};
      break;
    case RouteRule::Kind::kFanOut:
      break;
  }
  return Destination{Kind::kAll};
}

}  // namespace penstock::broker
