#ifndef PENSTOCK_BROKER_ROUTING_COOLING_SPREADER_H_
#define PENSTOCK_BROKER_ROUTING_COOLING_SPREADER_H_

#include <cstdint>
#include <string>
#include <vector>

#include "broker/api/api.h"
#include "broker/routing/cooling_outbox.h"
#include "broker/routing/forwarder.h"
#include "common/mutex.h"

namespace penstock::broker {

// Brings the coolings of the partitions that this broker leads to the leaders of all others, and tries until they have
// stored them. Any thread; never blocks.
class CoolingSpreader {
 public:
  // The APIs, by their partitions, outlive it; the forwarder has ended its calls before it goes.
  CoolingSpreader(const std::vector<Api*>& apis, Forwarder& forwarder)
      : apis_(apis), forwarder_(forwarder), partitions_(apis.size()) {}

  // An engine has begun to run the partition on this broker.
  void Follow(uint8_t partition);
  // Tries again what has failed.
  void Retry();
  // For the status: which partitions lack coolings, and why.
  std::vector<std::string> Problems() const;
  // What another broker's spreader has sent.
  static void Take(Api& api, const wire::Coolings& passed, const Forwarder::Done& done);

 private:
  struct Partition {
    Ticket follower;
    bool follows = true;  // false: its engine has refused, or has failed
    CoolingOutbox outbox;
    absl::Status failure;  // of the last try
  };

  void OnReply(uint8_t from, const Reply& reply);
  void Send(uint8_t to);

  const std::vector<Api*>& apis_;
  Forwarder& forwarder_;
  mutable Mutex mu_;
  std::vector<Partition> partitions_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ROUTING_COOLING_SPREADER_H_
