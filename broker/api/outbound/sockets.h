#ifndef PENSTOCK_BROKER_API_OUTBOUND_SOCKETS_H_
#define PENSTOCK_BROKER_API_OUTBOUND_SOCKETS_H_

#include <cstdint>
#include <set>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "common/peer.h"

namespace penstock::broker::outbound {

// A TCP connection that gRPC or an HTTP server owns. Valid during the visit.
struct Socket {
  int fd = -1;
  Peer peer;
  uint64_t acknowledged_bytes = 0;
  int queued_bytes = 0;

  // Makes the owner's reads and writes fail, and discards what the kernel has not sent.
  void Abort() const;
};

// Visits this process's connections to `peers`. gRPC does not expose its sockets, so this scans all open files.
absl::Status VisitSockets(const std::set<Peer>& peers, absl::FunctionRef<void(const Socket&)> visit);

}  // namespace penstock::broker::outbound

#endif  // PENSTOCK_BROKER_API_OUTBOUND_SOCKETS_H_
