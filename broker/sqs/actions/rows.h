#ifndef PENSTOCK_BROKER_SQS_ACTIONS_ROWS_H_
#define PENSTOCK_BROKER_SQS_ACTIONS_ROWS_H_

// Building blocks of the tables that end each *_actions.cc file.

#include <string>
#include <string_view>
#include <vector>

#include "broker/api/calls.h"
#include "broker/sqs/messages/addresses.h"
#include "broker/sqs/messages/text.h"
#include "common/status.h"

namespace penstock::broker::sqs {

std::vector<Method> SendActions();
std::vector<Method> ConsumeActions();
std::vector<Method> QueueActions();
std::vector<Method> ListActions();
std::vector<Method> MoveActions();

// If the handler returns an error, the row ends the call with it. Otherwise the handler must end the call.
template <class Request, class Response>
Method ActionRow(bool changes, Right right, auto scope, auto route,
                 absl::Status (*start)(Api& api, const Request& request, Response* response, Call& call)) {
  return Row<Request, Response>(changes, right, scope, route,
                                [start](Api& api, const Request& request, Response* response, Call& call) {
                                  if (const absl::Status status = start(api, request, response, call); !status.ok())
                                    call.End(status);
                                });
}

// The name has not been validated yet, and the guard quotes it in errors.
inline void ClaimQueueName(std::string_view name, Claim* claim) { claim->queues = {Excerpt(name)}; }

inline constexpr auto kClaimUrl = [](const auto& request, Claim* claim) {
  ClaimQueueName(NameInUrl(request.queue_url()), claim);
};
inline constexpr auto kClaimUrlWithAnyRight = [](const auto& request, Claim* claim) {
  kClaimUrl(request, claim);
  claim->any_right = true;
};
using UrlScope = scope::Of<kClaimUrl>;
// SDKs look up and describe the queues that they use, so every permission for the queue allows that.
using DescribeScope = scope::Of<kClaimUrlWithAnyRight>;

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_ACTIONS_ROWS_H_
