#include "common/http/listen_address.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <memory>
#include <system_error>

#include "common/peer.h"
#include "fmt/format.h"

namespace penstock {
namespace {

void SetPortOf(const addrinfo& address, uint16_t port) {
  auto& field = address.ai_family == AF_INET6 ? reinterpret_cast<sockaddr_in6*>(address.ai_addr)->sin6_port
                                              : reinterpret_cast<sockaddr_in*>(address.ai_addr)->sin_port;
  field = htons(port);
}

// Returns 0 or errno. SO_REUSEPORT stays off, because two brokers could then share a port unnoticed.
int BindAddress(const addrinfo& address, BindMode mode, BoundSocket* bound) {
  constexpr int kListenBacklog = 1'024;
  const int fd = socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return errno;
  const int yes = 1;
  const int no = 0;
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
  if (address.ai_family == AF_INET6) setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof(no));
  socklen_t size = sizeof(bound->address);
  if (bind(fd, address.ai_addr, address.ai_addrlen) != 0 ||
      (mode != BindMode::kReserve && listen(fd, kListenBacklog) != 0) ||
      getsockname(fd, reinterpret_cast<sockaddr*>(&bound->address), &size) != 0) {
    const int error = errno;
    close(fd);
    return error;
  }
  bound->fd = fd;
  return 0;
}

}  // namespace

bool ListenAddress::IsLoopback() const {
  if (host == "localhost") return true;
  in_addr v4;
  if (inet_pton(AF_INET, host.c_str(), &v4) == 1) return ntohl(v4.s_addr) >> 24 == 127;
  in6_addr v6;
  return inet_pton(AF_INET6, host.c_str(), &v6) == 1 && IN6_IS_ADDR_LOOPBACK(&v6);
}

absl::StatusOr<ListenAddress> ParseListenAddress(std::string_view text) {
  const absl::Status invalid = absl::InvalidArgumentError(fmt::format(
      "invalid address '{}'; expected host:port, such as 127.0.0.1:7420, [::1]:7420 or 0.0.0.0:7420", text));
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return invalid;
  std::string_view host = text.substr(0, colon);
  const std::string_view port = text.substr(colon + 1);
  const bool bracketed = host.size() > 2 && host.starts_with('[') && host.ends_with(']');
  if (bracketed) host = host.substr(1, host.size() - 2);
  if (host.empty() || host.find_first_of("[]/ ") != std::string_view::npos) return invalid;
  if (!bracketed && host.find(':') != std::string_view::npos) return invalid;
  int number = -1;
  const auto [end, error] = std::from_chars(port.data(), port.data() + port.size(), number);
  if (error != std::errc() || end != port.data() + port.size() || number < 0 || number > 65'535) return invalid;
  return ListenAddress{std::string(host), number};
}

absl::StatusOr<std::vector<BoundSocket>> BindHost(const std::string& host, const std::string& port, BindMode mode) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE;
  addrinfo* first = nullptr;
  if (const int error = getaddrinfo(host.empty() ? nullptr : host.c_str(), port.c_str(), &hints, &first); error != 0) {
    return absl::InvalidArgumentError(fmt::format("cannot listen on {}:{}: {}", host, port, gai_strerror(error)));
  }
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(first, freeaddrinfo);
  std::vector<BoundSocket> sockets;
  int error = 0;
  for (const addrinfo* address = first; address != nullptr; address = address->ai_next) {
    if (!sockets.empty()) SetPortOf(*address, Peer::From(sockets.front().address).port);
    BoundSocket bound;
    error = BindAddress(*address, mode, &bound);
    // A name may resolve to an address family that this machine lacks.
    if (error == EAFNOSUPPORT || error == EADDRNOTAVAIL) continue;
    if (error != 0) {
      for (const BoundSocket& earlier : sockets) close(earlier.fd);
      sockets.clear();
      break;
    }
    sockets.push_back(bound);
    if (mode == BindMode::kListenOnFirst) break;
  }
  if (!sockets.empty()) return sockets;
  return absl::UnavailableError(
      fmt::format("cannot listen on {}:{}: {}. Stop the process that uses this port, or choose another address", host,
                  port, std::generic_category().message(error)));
}

}  // namespace penstock
