#include "broker/api/outbound/sockets.h"

#include <fcntl.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <filesystem>
#include <system_error>

#include "absl/strings/numbers.h"

namespace penstock::broker::outbound {
namespace {

// Its port is 0 if the file is not a connected IP socket.
Peer PeerOfSocket(int fd) {
  sockaddr_storage address{};
  socklen_t size = sizeof(address);
  return getpeername(fd, reinterpret_cast<sockaddr*>(&address), &size) == 0 ? Peer::From(address) : Peer();
}

}  // namespace

void Socket::Abort() const {
  const linger reset = {1, 0};
  setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
  shutdown(fd, SHUT_RDWR);
}

absl::Status VisitSockets(const std::set<Peer>& peers, absl::FunctionRef<void(const Socket&)> visit) {
  if (peers.empty()) return absl::OkStatus();
  std::set<Peer> missing = peers;
  std::error_code error;
  for (std::filesystem::directory_iterator file("/proc/self/fd", error), end; file != end; file.increment(error)) {
    int fd = -1;
    if (!absl::SimpleAtoi(file->path().filename().string(), &fd)) continue;
    const Peer peer = PeerOfSocket(fd);
    if (peer.port == 0 || missing.erase(peer) == 0) continue;
    // The owner may close the descriptor at any time, and its number may be reused.
    Socket socket = {.fd = fcntl(fd, F_DUPFD_CLOEXEC, 0), .peer = peer};
    if (socket.fd < 0) continue;
    tcp_info info{};
    socklen_t size = sizeof(info);
    if (PeerOfSocket(socket.fd) == peer && getsockopt(socket.fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
        ioctl(socket.fd, SIOCOUTQ, &socket.queued_bytes) == 0) {
      socket.acknowledged_bytes = info.tcpi_bytes_acked;
      visit(socket);
    }
    close(socket.fd);
  }
  return error ? absl::UnavailableError("cannot list /proc/self/fd: " + error.message()) : absl::OkStatus();
}

}  // namespace penstock::broker::outbound
