#include "broker/routing/destination.h"

#include <optional>
#include <string>

#include "broker/api/access/claims.h"
#include "broker/api/fields.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/access_service.pb.h"
#include "penstock/v1/bulk_service.pb.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock::broker {
namespace {

using google::protobuf::DynamicCastToGenerated;
using google::protobuf::Message;
using Kind = Destination::Kind;

template <class... Requests>
bool IsOneOf(const Message& request) {
  return ((request.GetDescriptor() == Requests::descriptor()) || ...);
}

// A request whose first field names what is asked for.
template <class Request>
std::shared_ptr<const Message> SearchFor(const std::string& name) {
  auto request = std::make_shared<Request>();
  Request::GetReflection()->SetString(request.get(), Request::descriptor()->field(0), name);
  return request;
}

absl::StatusOr<Destination> ByField(const Message& request, const google::protobuf::FieldDescriptor& field,
                                    size_t partitions) {
  const google::protobuf::Reflection& fields = *request.GetReflection();
  if (field.has_presence() && !fields.HasField(request, &field)) {
    return BadField(FieldPath("partition"),
                    fmt::format("is required, since the cluster has the partitions 0 to {}", partitions - 1));
  }
  const uint32_t partition = fields.GetUInt32(request, &field);
  RETURN_IF_ERROR(CheckNumber(FieldPath("partition"), partition, 0, static_cast<int64_t>(partitions) - 1));
  return Destination{IsOneOf<v1::BeginClusterRequest>(request) ? Kind::kHere : Kind::kOne,
                     static_cast<uint8_t>(partition)};
}

absl::StatusOr<Destination> BySubject(const Subject& subject, uint8_t of_queue, size_t partitions) {
  switch (subject.kind) {
    case Subject::Kind::kTask: {
      const uint8_t partition = TaskId::Parse(subject.id).value_or(TaskId()).partition();
      if (partition >= partitions) return absl::NotFoundError(fmt::format("there is no task {}", subject.id));
      return Destination{Kind::kOne, partition};
    }
    case Subject::Kind::kSchedule:
      return Destination{Kind::kHolder, of_queue, SearchFor<v1::GetScheduleRequest>(subject.id)};
    case Subject::Kind::kThrottle:
      return Destination{Kind::kHolder, of_queue, SearchFor<v1::GetThrottleRequest>(subject.id)};
    case Subject::Kind::kBulkJob:
      return Destination{Kind::kHolder, of_queue, SearchFor<v1::GetBulkJobRequest>(subject.id)};
    case Subject::Kind::kWorker:
      break;
  }
  return Destination{Kind::kAll};
}

// Whoever changes a throttle needs rights for the whole broker, so its claim does not name it.
std::optional<Destination> OfThrottle(const Message& request, const Placement& placement) {
  const auto of = [&](Kind kind, const std::string& name, const auto& queues) {
    return Destination{kind, queues.empty() ? uint8_t{0} : placement.Of(queues[0]),
                       SearchFor<v1::GetThrottleRequest>(name)};
  };
  if (const auto* create = DynamicCastToGenerated<v1::CreateThrottleRequest>(&request)) {
    return of(Kind::kNewName, create->throttle().name(), create->throttle().queues());
  }
  if (const auto* update = DynamicCastToGenerated<v1::UpdateThrottleRequest>(&request)) {
    return of(Kind::kHolder, update->name(), update->queues());
  }
  if (const auto* remove = DynamicCastToGenerated<v1::DeleteThrottleRequest>(&request)) {
    return of(Kind::kHolder, remove->name(), std::vector<std::string>());
  }
  return std::nullopt;
}

}  // namespace

bool DeletesByName(const Message& request) {
  return IsOneOf<v1::DeleteScheduleRequest, v1::DeleteThrottleRequest>(request);
}

absl::StatusOr<Destination> DestinationOf(const Method& method, const Message& request, const Placement& placement) {
  if (const auto* field = request.GetDescriptor()->FindFieldByName("partition")) {
    return ByField(request, *field, placement.partitions());
  }
  if (std::optional<Destination> throttle = OfThrottle(request, placement)) return *std::move(throttle);
  if (IsOneOf<v1::ListAuditEntriesRequest, v1::FollowAuditRequest>(request)) return Destination{Kind::kOne, 0};
  if (IsOneOf<v1::GetCallerRequest, v1::CheckAccessRequest, v1::GetLimitsRequest, v1::PreviewScheduleRequest>(
          request)) {
    return Destination{Kind::kAny};
  }
  // What a call needs rights for is what it is about.
  const Claim claim = ClaimOf(method, request).value_or(Claim());
  const bool names_queue = !claim.queues.empty() && claim.queues.front() != kAllQueues;
  const uint8_t of_queue = names_queue ? placement.Of(claim.queues.front()) : 0;
  if (claim.subject) return BySubject(*claim.subject, of_queue, placement.partitions());
  if (const auto* create = DynamicCastToGenerated<v1::CreateScheduleRequest>(&request)) {
    return Destination{Kind::kNewName, of_queue, SearchFor<v1::GetScheduleRequest>(create->schedule().name())};
  }
  const bool of_all = IsOneOf<v1::GetStatusRequest, v1::ListQueuesRequest, v1::ListWorkersRequest,
                              v1::ListSchedulesRequest, v1::ListThrottlesRequest, v1::ListBulkJobsRequest,
                              v1::GetClusterRequest, v1::ForgetBrokerRequest, v1::LowerCopiesRequest>(request) ||
                      (IsOneOf<v1::GetQueueHistoryRequest>(request) && !names_queue);
  return Destination{of_all ? Kind::kAll : Kind::kOne, of_queue};
}

}  // namespace penstock::broker
