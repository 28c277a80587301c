// ThrottleService.

#include <algorithm>
#include <utility>

#include "broker/api/access/team_names.h"
#include "broker/api/access/withhold.h"
#include "broker/api/admin/convert_throttle.h"
#include "broker/api/calls.h"
#include "broker/api/page_token.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// The names of groups and keys, which only tasks tell.
absl::Status FillScopes(const ThrottleView& throttle, TaskReader* reader, v1::Throttle* out) {
  for (size_t i = 0; i < throttle.meters.size(); ++i) {
    if (throttle.meters[i].sample.empty()) continue;
    v1::Task task;
    const absl::Status status = reader->ReadStored(throttle.meters[i].sample, {}, &task);
    if (absl::IsNotFound(status)) continue;  // finished meanwhile
    RETURN_IF_ERROR(status);
    const bool key = throttle.definition.per == ThrottlePer::kKey;
    out->mutable_meters(static_cast<int>(i))->set_scope(key ? task.spec().key() : task.spec().group());
  }
  return absl::OkStatus();
}

// The answer is the throttle as it is now.
template <class Request, class Response>
void AnswerThrottle(Api& api, const Request& request, Response* response, Call& call) {
  AskThen<ThrottleReply>(api, call, request, [&api, &call, response](ThrottleReply reply) {
    ToProto(reply.throttle, response->mutable_throttle());
    ReadThenEnd(api, call, [response, throttle = std::move(reply.throttle)](TaskReader* reader) {
      return FillScopes(throttle, reader, response->mutable_throttle());
    });
  });
}

void ShowThrottles(const Api&, const ThrottlesReply& reply, v1::ListThrottlesResponse* response) {
  const size_t shown = FillPage(reply.throttles, response->mutable_throttles(),
                                [](const ThrottleView& one, v1::Throttle* out) { ToProto(one, out); });
  if (reply.more || shown < reply.throttles.size()) response->set_next_page_token(reply.throttles[shown - 1].name);
}

void ShowClosedCircuits(const Api&, const ThrottleReply& reply, v1::ResetThrottleResponse* response) {
  response->set_closed_circuits(reply.closed_circuits);
}

// --- scopes and routes ---

NameLookup LookUpThrottle(const std::string& name) {
  auto request = std::make_shared<v1::GetThrottleRequest>();
  request->set_name(name);
  return {std::move(request)};
}

QueueNames QueuesOfThrottle(const v1::Throttle& throttle) {
  const auto& queues = throttle.queues();
  return queues.empty() ? QueueNames{std::string(kAllQueues)} : QueueNames(queues.begin(), queues.end());
}

void FindQueuesOfThrottle(Api& api, const std::string& id, absl::Duration max_age, FoundQueues done) {
  const auto queues_of = [](const v1::GetThrottleResponse& found) { return QueuesOfThrottle(found.throttle()); };
  FindQueuesBy<v1::GetThrottleResponse>(api, *LookUpThrottle(id).request, max_age, queues_of, std::move(done));
}

constexpr ResourceType kThrottleResource = {"throttle", FindQueuesOfThrottle};
constexpr auto kLookUpThrottle = [](const auto& request) { return LookUpThrottle(request.name()); };

// A throttle is stored in the partition of its first queue.
constexpr auto kLookUpThrottleWithQueues = [](const auto& throttle) {
  NameLookup lookup = LookUpThrottle(throttle.name());
  if (!throttle.queues().empty()) lookup.queue = throttle.queues(0);
  return lookup;
};

NameLookup LookUpNewThrottle(const v1::CreateThrottleRequest& request) {
  return kLookUpThrottleWithQueues(request.throttle());
}

void ClaimCreateThrottle(const v1::CreateThrottleRequest& request, Claim* claim) {
  claim->queues = QueuesOfThrottle(request.throttle());
}

void ClaimUpdateThrottle(const v1::UpdateThrottleRequest& request, Claim* claim) {
  claim->subject = {&kThrottleResource, request.name()};
  claim->queues.assign(request.queues().begin(), request.queues().end());
  if (request.all_queues()) claim->queues.emplace_back(kAllQueues);
}

void FilterThrottles(const Grant& grant, v1::ListThrottlesResponse* response) {
  const auto may_read = [&](std::string_view queue) { return grant.Allows(Right::kRead, queue); };
  KeepItems(response->mutable_throttles(), [&](const v1::Throttle& one) {
    return !one.queues().empty() && std::all_of(one.queues().begin(), one.queues().end(), may_read);
  });
}

absl::Status MergeThrottles(const v1::ListThrottlesRequest& request, const PartAnswers& answers,
                            const ApiLimits& limits, v1::ListThrottlesResponse* out) {
  return MergePages(request, answers, limits, &v1::ListThrottlesResponse::mutable_throttles, kNameAsToken, out);
}

}  // namespace

std::vector<Method> ThrottleMethods() {
  return WithThrottleNames({
      Unary<v1::CreateThrottleRequest, v1::CreateThrottleResponse>(
          kChanges, Right::kAdminister, scope::Of<ClaimCreateThrottle>(), route::CreateByName<LookUpNewThrottle>(),
          AnswerThrottle),
      Unary<v1::UpdateThrottleRequest, v1::UpdateThrottleResponse>(
          kChanges, Right::kAdminister, scope::Of<ClaimUpdateThrottle>(), route::ByName<kLookUpThrottleWithQueues>(),
          AnswerThrottle),
      Shared(Unary<v1::GetThrottleRequest, v1::GetThrottleResponse>(
          kAsks, Right::kRead, scope::Named<kThrottleResource>(), route::ByName<kLookUpThrottle>(), AnswerThrottle)),
      Shared(ByCore<v1::ListThrottlesRequest, v1::ListThrottlesResponse, ThrottlesReply>(
          kAsks, Right::kRead, scope::AnyQueue<FilterThrottles>(), route::FanOut<MergeThrottles>(), ShowThrottles)),
      ByCore<v1::DeleteThrottleRequest, v1::DeleteThrottleResponse>(
          kChanges, Right::kAdminister, scope::Named<kThrottleResource>(), route::DeleteByName<kLookUpThrottle>()),
      ByCore<v1::ResetThrottleRequest, v1::ResetThrottleResponse, ThrottleReply>(
          kChanges, Right::kOperate, scope::Named<kThrottleResource>(), route::ByName<kLookUpThrottle>(),
          ShowClosedCircuits),
      Unaudited(ByCore<v1::ReportCostRequest, v1::ReportCostResponse>(
          kChanges, Right::kWork, scope::Of<scope::kClaimLeasedTask>(), route::ByTask())),
  });
}

}  // namespace penstock::broker
