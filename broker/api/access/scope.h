#ifndef PENSTOCK_BROKER_API_ACCESS_SCOPE_H_
#define PENSTOCK_BROKER_API_ACCESS_SCOPE_H_

// The scope argument of a method's row (calls.h): the queues for which a caller needs the method's permission.
//
//   kClaim:  void(const Request&, Claim*)
//   kFilter: void(const Grant&, Response*); unary methods only

#include <string>

#include "broker/api/access/claims.h"
#include "broker/api/methods.h"

namespace penstock::broker::scope {

// The queues or the resource that kClaim finds in the request. kClaim may also change the required permissions.
template <auto& kClaim, ScopeRule::Visibility kVisibility = ScopeRule::Visibility::kClaimedQueues>
struct Of {
  template <class Request, class Response>
  static ScopeRule Rule() {
    return {kVisibility, [](const google::protobuf::Message& request, Claim* claim) {
              kClaim(static_cast<const Request&>(request), claim);
            }};
  }
};

// Scope, with a response from which kFilter removes data of other queues.
template <class Scope, auto& kFilter>
struct Filtered {
  template <class Request, class Response>
  static ScopeRule Rule() {
    return {ScopeRule::Visibility::kFiltered, Scope::template Rule<Request, Response>().claim,
            [](const Grant& grant, google::protobuf::Message* response) {
              kFilter(grant, static_cast<Response*>(response));
            }};
  }
};

inline constexpr auto kClaimQueue = [](const auto& request, Claim* claim) { claim->queues = {request.queue()}; };
inline constexpr auto kClaimTask = [](const auto& request, Claim* claim) {
  claim->subject = {&kTaskResource, request.task_id()};
};
inline constexpr auto kClaimLeasedTask = [](const auto& request, Claim* claim) {
  claim->subject = {&kLeasedTaskResource, request.task_id()};
};
inline void ClaimAllQueues(const google::protobuf::Message&, Claim* claim) {
  claim->queues = {std::string(kAllQueues)};
}
inline void ClaimNoQueue(const google::protobuf::Message&, Claim*) {}

// The queue in the field `queue`.
using Queue = Of<kClaimQueue>;
// The queue of the task in the field `task_id`.
using Task = Of<kClaimTask>;
// Every queue.
using Broker = Of<ClaimAllQueues>;

// The queues of the resource in the field `name`.
template <const ResourceType& kType>
struct Named {
  template <class Request, class Response>
  static ScopeRule Rule() {
    return {ScopeRule::Visibility::kClaimedQueues, [](const google::protobuf::Message& request, Claim* claim) {
              claim->subject = {&kType, static_cast<const Request&>(request).name()};
            }};
  }
};

// The permission for any one queue is enough, so the row must state how the other queues stay hidden.
template <auto& kFilter>
using AnyQueue = Filtered<Of<ClaimNoQueue>, kFilter>;
// The handler filters by Call::pass(). Such a method cannot be Shared.
using AnyQueueFilteredByHandler = Of<ClaimNoQueue, ScopeRule::Visibility::kFilteredByHandler>;
// The response is the same for every caller.
using AnyQueueUnfiltered = Of<ClaimNoQueue, ScopeRule::Visibility::kNoQueueData>;

}  // namespace penstock::broker::scope

#endif  // PENSTOCK_BROKER_API_ACCESS_SCOPE_H_
