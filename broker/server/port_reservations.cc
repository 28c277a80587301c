#include "broker/server/port_reservations.h"

#include <unistd.h>

#include "common/http/listen_address.h"
#include "common/logging.h"
#include "common/peer.h"
#include "common/text.h"

namespace penstock::broker {

PortReservations::~PortReservations() {
  for (int fd : sockets_) close(fd);
}

std::string PortReservations::Reserve(const std::string& address) {
  const absl::StatusOr<ListenAddress> parsed = ParseListenAddress(address);
  if (!parsed.ok() || parsed->port != 0) return address;
  const auto sockets = BindHost(parsed->host, "0", BindMode::kReserve);
  if (!sockets.ok()) {
    LogFor("server").warn("cannot reserve a port for {}: {}", address, ToStd(sockets.status().message()));
    return address;
  }
  for (const BoundSocket& bound : *sockets) sockets_.push_back(bound.fd);
  return address.substr(0, address.rfind(':') + 1) + std::to_string(Peer::From(sockets->front().address).port);
}

}  // namespace penstock::broker
