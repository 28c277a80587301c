#ifndef PENSTOCK_BROKER_ROUTING_DESTINATION_H_
#define PENSTOCK_BROKER_ROUTING_DESTINATION_H_

#include <cstdint>
#include <memory>

#include "broker/api/methods.h"
#include "common/placement.h"

namespace penstock::broker {

// Which partition a request is for.
struct Destination {
  enum class Kind {
    kOne,      // the leader of `partition`
    kAny,      // each partition gives the same answer
    kAll,      // the leader of each; RouteRule::merge combines their responses
    kHere,     // this broker's member of `partition`, whether it leads or not
    kHolder,   // the partition in which `search` finds something; if none does, `partition`
    kNewName,  // `partition`, unless `search` finds something in another one
  };
  Kind kind = Kind::kOne;
  uint8_t partition = 0;
  std::shared_ptr<const google::protobuf::Message> search = nullptr;  // a request that only asks
};

// What is wrong with a request is mostly for its partition to say. An error: there is no such partition.
absl::StatusOr<Destination> DestinationOf(const Method& method, const google::protobuf::Message& request,
                                          const Placement& placement);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ROUTING_DESTINATION_H_
