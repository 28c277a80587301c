// ThrottleService.

#include <utility>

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

}  // namespace

std::vector<Method> ThrottleMethods() {
  return {
      Unary<v1::CreateThrottleRequest, v1::CreateThrottleResponse>(kChanges, Right::kAdminister, AnswerThrottle),
      Unary<v1::UpdateThrottleRequest, v1::UpdateThrottleResponse>(kChanges, Right::kAdminister, AnswerThrottle),
      Shared(Unary<v1::GetThrottleRequest, v1::GetThrottleResponse>(kAsks, Right::kRead, AnswerThrottle)),
      Shared(ByCore<v1::ListThrottlesRequest, v1::ListThrottlesResponse, ThrottlesReply>(kAsks, Right::kRead,
                                                                                         ShowThrottles)),
      ByCore<v1::DeleteThrottleRequest, v1::DeleteThrottleResponse>(kChanges, Right::kAdminister),
  };
}

}  // namespace penstock::broker
