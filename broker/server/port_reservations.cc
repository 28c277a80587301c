#include "broker/server/port_reservations.h"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <memory>
#include <system_error>

#include "common/http/listen_address.h"
#include "common/logging.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

in_port_t& PortField(const addrinfo& address) {
  return address.ai_family == AF_INET6 ? reinterpret_cast<sockaddr_in6*>(address.ai_addr)->sin6_port
                                       : reinterpret_cast<sockaddr_in*>(address.ai_addr)->sin_port;
}

}  // namespace

PortReservations::~PortReservations() {
  for (int fd : sockets_) close(fd);
}

std::string PortReservations::Reserve(const std::string& address) {
  const absl::StatusOr<ListenAddress> parsed = ParseListenAddress(address);
  if (!parsed.ok() || parsed->port != 0) return address;
  const absl::StatusOr<int> port = BindFreePort(parsed->host);
  if (!port.ok()) {
    LogFor("server").warn("cannot reserve a port for {}: {}", address, ToStd(port.status().message()));
    return address;
  }
  return address.substr(0, address.rfind(':') + 1) + std::to_string(*port);
}

absl::StatusOr<int> PortReservations::BindFreePort(const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* first = nullptr;
  if (const int error = getaddrinfo(host.c_str(), "0", &hints, &first); error != 0) {
    return absl::UnavailableError(gai_strerror(error));
  }
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(first, freeaddrinfo);
  in_port_t port = 0;  // in network byte order
  int error = 0;
  for (addrinfo* address = first; address != nullptr; address = address->ai_next) {
    PortField(*address) = port;
    const int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int yes = 1;
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)) == 0 &&
        bind(fd, address->ai_addr, address->ai_addrlen) == 0 &&
        getsockname(fd, address->ai_addr, &address->ai_addrlen) == 0) {
      sockets_.push_back(fd);
      port = PortField(*address);
      continue;
    }
    error = errno;
    if (fd >= 0) close(fd);
    // A name may resolve to an address family that this machine lacks.
    if (error != EAFNOSUPPORT && error != EADDRNOTAVAIL) {
      return absl::UnavailableError(std::generic_category().message(error));
    }
  }
  if (port == 0) return absl::UnavailableError(std::generic_category().message(error));
  return ntohs(port);
}

}  // namespace penstock::broker
