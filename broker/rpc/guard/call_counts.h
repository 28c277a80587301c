#ifndef PENSTOCK_BROKER_RPC_GUARD_CALL_COUNTS_H_
#define PENSTOCK_BROKER_RPC_GUARD_CALL_COUNTS_H_

#include <cstdint>
#include <map>
#include <vector>

#include "common/peer.h"

namespace penstock::broker {

struct CallsOfConnection {
  // That take memory: those that are open, and those that have ended and are not forgotten yet.
  uint64_t held = 0;
  // Since the connection began: without an answer to their end, or a request, whichever gives the smaller number.
  uint64_t empty = 0;
  // Whole requests, since the connection began.
  uint64_t requests = 0;
};

// What is known of calls below the services, where the reset ones end. From one thread.
class CallCounts {
 public:
  virtual ~CallCounts() = default;
  // Calls begun so far, of all connections. Cheap.
  virtual uint64_t Started() = 0;
  // How many had ended with the status OK when Started was last called.
  virtual uint64_t succeeded() const { return 0; }
  // A connection that has not said that it speaks HTTP/2, or is closed, is left out.
  virtual std::map<Peer, CallsOfConnection> Of(const std::vector<Peer>& peers) = 0;
};

// From gRPC's own counters (channelz), of every server in this process; a new one is noticed after some calls of
// Started. 10 us for Started, 40 us for each connection in Of, and a walk through all connections when one of them is
// asked for the first time.
class GrpcCallCounts : public CallCounts {
 public:
  uint64_t Started() override;
  uint64_t succeeded() const override { return succeeded_; }
  std::map<Peer, CallsOfConnection> Of(const std::vector<Peer>& peers) override;

 private:
  void FindServers();
  void FindSockets();

  // A walk through all servers is one through all connections: those that were found are asked directly.
  std::vector<intptr_t> servers_;
  int asked_ = 0;                     // since they were looked for
  std::map<Peer, intptr_t> sockets_;  // gRPC's numbers for them; never used again for others
  uint64_t succeeded_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_GUARD_CALL_COUNTS_H_
