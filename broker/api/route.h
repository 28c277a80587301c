#ifndef PENSTOCK_BROKER_API_ROUTE_H_
#define PENSTOCK_BROKER_API_ROUTE_H_

// The route argument of a method's row (calls.h): the partitions that serve a request. broker/routing/ applies it.
//
//   kMerge:  absl::Status(const Request&, const PartAnswers&, const ApiLimits&, Response*)
//   kLookup: NameLookup(const Request&)

#include <memory>
#include <optional>
#include <string>

#include "broker/api/merge.h"
#include "broker/api/methods.h"

namespace penstock::broker {

// How to find the partition that holds a named resource.
struct NameLookup {
  // A read-only request that succeeds in that partition.
  std::shared_ptr<const google::protobuf::Message> request;
  // If it succeeds nowhere, the call goes to this queue's partition. Default: as route::ByQueue.
  std::optional<std::string> queue = {};
};

namespace route {

template <RouteRule::Kind kKind>
struct Single {
  static_assert(kKind != RouteRule::Kind::kFanOut && kKind != RouteRule::Kind::kQueueOrFanOut, "use route::FanOut");

  template <class Request, class Response>
  static RouteRule Rule() {
    return {kKind};
  }
};

// The partition of the scope's first queue, or of its task. ByTask falls back to the queue if there is no task.
using ByQueue = Single<RouteRule::Kind::kQueue>;
using ByTask = Single<RouteRule::Kind::kTask>;
// The partition of the first task of a WaitTasksRequest.
using ByFirstTask = Single<RouteRule::Kind::kFirstTask>;
using FirstPartition = Single<RouteRule::Kind::kFirstPartition>;
// Every partition gives the same response.
using AnyPartition = Single<RouteRule::Kind::kAnyPartition>;
// The partition in the field `partition`: its leader, or this broker's member even if it is a follower.
using ByPartitionField = Single<RouteRule::Kind::kPartitionField>;
using LocalMember = Single<RouteRule::Kind::kLocalMember>;
// This broker responds for all partitions, even if it leads none.
using ThisBroker = Single<RouteRule::Kind::kThisBroker>;

// Every partition; kMerge combines the responses.
template <auto& kMerge, RouteRule::Kind kKind = RouteRule::Kind::kFanOut>
struct FanOut {
  template <class Request, class Response>
  static RouteRule Rule() {
    RouteRule rule = {kKind};
    rule.merge = [](const google::protobuf::Message& request, const PartAnswers& answers, const ApiLimits& limits,
                    google::protobuf::Message* response) {
      return kMerge(static_cast<const Request&>(request), answers, limits, static_cast<Response*>(response));
    };
    return rule;
  }
};

// ByQueue if the request names a queue, otherwise FanOut.
template <auto& kMerge>
using ByQueueOrFanOut = FanOut<kMerge, RouteRule::Kind::kQueueOrFanOut>;

inline bool NeverLocal(const google::protobuf::Message&) { return false; }

// A fan-out that must work while a leader is down: it has a short deadline, and kMerge gets PartAnswer::own_view for
// each partition that failed. If kIsLocal(request), this broker's members respond instead of the leaders.
template <auto& kMerge, auto& kIsLocal = NeverLocal>
struct StatusFanOut {
  template <class Request, class Response>
  static RouteRule Rule() {
    RouteRule rule = FanOut<kMerge>::template Rule<Request, Response>();
    rule.partial = true;
    rule.is_local = [](const google::protobuf::Message& request) {
      return kIsLocal(static_cast<const Request&>(request));
    };
    return rule;
  }
};

// The partition that holds the resource. The call fails if several do.
template <auto& kLookup, class Base = Single<RouteRule::Kind::kExistingName>>
struct ByName {
  template <class Request, class Response>
  static RouteRule Rule() {
    RouteRule rule = Base::template Rule<Request, Response>();
    rule.lookup = [](const google::protobuf::Message& request) {
      return kLookup(static_cast<const Request&>(request));
    };
    return rule;
  }
};

// The partition of NameLookup::queue. The call fails if another partition holds the name.
template <auto& kLookup>
using CreateByName = ByName<kLookup, Single<RouteRule::Kind::kNewName>>;
// Every partition that holds the name.
template <auto& kLookup>
using DeleteByName = ByName<kLookup, FanOut<MergeEmpty, RouteRule::Kind::kExistingName>>;

}  // namespace route

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ROUTE_H_
