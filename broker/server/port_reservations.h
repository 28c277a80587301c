#ifndef PENSTOCK_BROKER_SERVER_PORT_RESERVATIONS_H_
#define PENSTOCK_BROKER_SERVER_PORT_RESERVATIONS_H_

#include <string>
#include <vector>

namespace penstock::broker {

// Keeps the ports of a server that stops and restarts. The kernel does not assign a bound port to other sockets, but a
// server with SO_REUSEADDR can still listen on it. While nothing listens, connections are refused.
class PortReservations {
 public:
  PortReservations() = default;
  ~PortReservations();
  PortReservations(const PortReservations&) = delete;
  PortReservations& operator=(const PortReservations&) = delete;

  // Replaces port 0 in `address` with a free port, which stays reserved until destruction. Returns any other address
  // unchanged. If no port can be reserved, it logs a warning and leaves port 0 to the server.
  std::string Reserve(const std::string& address);

 private:
  std::vector<int> sockets_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_PORT_RESERVATIONS_H_
