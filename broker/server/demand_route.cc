#include "broker/server/demand_route.h"

#include <atomic>
#include <map>
#include <memory>
#include <utility>

#include "broker/api/access/guard.h"
#include "broker/api/own_call.h"
#include "common/grpc/grpc_time.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "grpcpp/alarm.h"
#include "penstock/v1/stats_service.pb.h"

namespace penstock::broker::demand {
namespace {

// Below KEDA's default HTTP timeout of 3 s.
constexpr absl::Duration kDemandTimeout = absl::Milliseconds(2'500);
// Calls outlive a request that has timed out, and must not fill the mailbox of a blocked core.
constexpr size_t kUnfinishedDemandsMax = 256;

struct PartitionCall {
  v1::GetDemandRequest request;
  v1::GetDemandResponse response;
  absl::Status status;
};
using PartitionCalls = std::map<uint8_t, PartitionCall>;

absl::StatusOr<PartitionCalls> ParseDemandQuery(const HttpQuery& query, const Placement& placement) {
  PartitionCalls calls;
  v1::GetDemandRequest workers;
  for (const auto& [name, value] : query) {
    if (!IsUtf8(name) || !IsUtf8(value)) return absl::InvalidArgumentError("the query is not valid UTF-8");
    if (name == "queue") {
      calls[placement.Of(value)].request.add_queues(value);
    } else if (name == "type") {
      workers.add_types(value);
    } else if (name == "label") {
      const size_t equals = value.find('=');
      if (equals == std::string::npos ||
          !workers.mutable_labels()->insert({value.substr(0, equals), value.substr(equals + 1)}).second) {
        return absl::InvalidArgumentError(fmt::format("invalid label '{}'; expected KEY=VALUE, once per key", value));
      }
    } else {
      return absl::InvalidArgumentError(fmt::format("unknown parameter '{}'; expected queue, type or label", name));
    }
  }
  if (calls.empty()) return absl::InvalidArgumentError("name at least one queue, as in /demand?queue=default");
  for (auto& [partition, call] : calls) call.request.MergeFrom(workers);
  return calls;
}

HttpReply DemandError(const absl::Status& status) {
  if (absl::IsInvalidArgument(status)) return {400, fmt::format("400: {}\n", ToStd(status.message()))};
  return {503, fmt::format("503: the demand is unknown: {}\n", ToStd(status.message()))};
}

HttpReply SumOf(const PartitionCalls& calls) {
  uint64_t running = 0;
  uint64_t startable = 0;
  for (const auto& [partition, call] : calls) {
    if (!call.status.ok()) return DemandError(call.status);
    running += call.response.running();
    startable += call.response.startable();
  }
  return {
      200,
      fmt::format("{{\"tasks\": {}, \"running\": {}, \"startable\": {}}}\n", running + startable, running, startable),
      "application/json"};
}

// A call's patience does not end the wait for a blocked core, such as a leader that cannot replicate.
HttpRespond WithDemandTimeout(const HttpRespond& respond) {
  const auto respond_once = [respond, responded = std::make_shared<std::atomic<bool>>(false)](HttpReply reply) {
    if (!responded->exchange(true)) respond(std::move(reply));
  };
  const auto timer = std::make_shared<grpc::Alarm>();  // its destructor cancels it
  timer->Set(GrpcDeadline(kDemandTimeout), [respond_once](bool fired) {
    if (fired) respond_once(DemandError(absl::DeadlineExceededError("the leader did not respond in time")));
  });
  return [timer, respond_once](HttpReply reply) { respond_once(std::move(reply)); };
}

}  // namespace

HttpHandler MakeRoute(Api& api) {
  const auto unfinished = std::make_shared<std::atomic<size_t>>(0);
  return [&api, unfinished](const HttpQuery& query, const HttpRespond& respond) {
    absl::StatusOr<PartitionCalls> parsed = ParseDemandQuery(query, api.context.limits.placement);
    if (!parsed.ok()) return respond(DemandError(parsed.status()));
    if (*unfinished >= kUnfinishedDemandsMax) {
      return respond(DemandError(absl::UnavailableError("the leader has not responded to earlier requests")));
    }
    ++*unfinished;
    const HttpRespond finish = WithDemandTimeout(respond);
    const auto calls = std::make_shared<PartitionCalls>(*std::move(parsed));
    const auto pending = std::make_shared<std::atomic<size_t>>(calls->size());
    for (auto& entry : *calls) {
      PartitionCall& call = entry.second;
      const auto done = [calls, pending, unfinished, finish, &call](const absl::Status& status) {
        call.status = status;
        if (--*pending > 0) return;
        --*unfinished;
        finish(SumOf(*calls));
      };
      // Like /metrics, the route reveals only counts and needs no token.
      const Caller caller = {.address = "", .via = "web", .vouched = true};
      Run(MethodFor(call.request), api, call.request, &call.response, *new OwnCall(caller, kDemandTimeout, done));
    }
  };
}

}  // namespace penstock::broker::demand
