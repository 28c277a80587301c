#include "broker/api/demand/demand_calls.h"

#include <memory>
#include <utility>

#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "common/clock.h"
#include "common/status.h"
#include "penstock/v1/stats_service.pb.h"

namespace penstock::broker::demand {
namespace {

absl::StatusOr<WorkerPool> ToWorkerPool(const v1::GetDemandRequest& request, const ApiLimits& limits) {
  if (request.queues().empty()) return BadField(FieldPath("queues"), "is empty; name at least one queue");
  RETURN_IF_ERROR(CheckCount(FieldPath("queues"), static_cast<size_t>(request.queues_size()), limits.worker_names));
  RETURN_IF_ERROR(CheckCount(FieldPath("types"), static_cast<size_t>(request.types_size()), limits.worker_names));
  RETURN_IF_ERROR(CheckLabels(FieldPath("labels"), request.labels(), limits.worker_labels, limits.label_part));
  WorkerPool pool;
  for (int i = 0; i < request.queues_size(); ++i) {
    RETURN_IF_ERROR(CheckName(FieldPath("queues", i), request.queues(i), limits.name));
    RETURN_IF_ERROR(CheckPartition(FieldPath("queues", i), request.queues(i), limits));
    pool.queues.insert(request.queues(i));
  }
  for (int i = 0; i < request.types_size(); ++i) {
    RETURN_IF_ERROR(CheckName(FieldPath("types", i), request.types(i), limits.name));
    pool.types.insert(request.types(i));
  }
  for (const auto& label : request.labels()) pool.labels.insert(label.first + "=" + label.second);
  return pool;
}

void CountFrom(Api& api, DemandCommand command, absl::Duration deadline, v1::GetDemandResponse* response, Call& call) {
  auto on_reply = [&api, pool = command.pool, deadline, response, &call](Reply reply) {
    auto* count = std::get_if<Count>(&reply.value);
    if (count == nullptr) return call.End(reply.status);
    if (count->complete) {
      response->set_running(count->running);
      response->set_startable(count->startable);
      return call.End(absl::OkStatus());
    }
    if (call.IsGone()) return call.End(CallerIsGone());
    CountFrom(api, {Ticket(), pool, std::move(*count)}, deadline, response, call);
  };
  Ask(api.context.door, api.context.tickets, std::move(command), kSmallCommandBytes, std::move(on_reply),
      deadline - ElapsedNow());
}

void GetDemand(Api& api, const v1::GetDemandRequest& request, v1::GetDemandResponse* response, Call& call) {
  absl::StatusOr<WorkerPool> pool = ToWorkerPool(request, api.context.limits);
  if (!pool.ok()) return call.End(pool.status());
  CountFrom(api, {Ticket(), std::make_shared<const WorkerPool>(*std::move(pool)), Count()},
            ElapsedNow() + call.Patience(), response, call);
}

void ClaimGetDemand(const v1::GetDemandRequest& request, Claim* claim) {
  claim->queues.assign(request.queues().begin(), request.queues().end());
}

}  // namespace

Method GetDemandMethod() {
  return Unary<v1::GetDemandRequest, v1::GetDemandResponse>(kAsks, Right::kRead, scope::Of<ClaimGetDemand>(),
                                                            route::ByQueue(), GetDemand);
}

}  // namespace penstock::broker::demand
