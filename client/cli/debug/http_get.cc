#include "client/cli/debug/http_get.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "common/clock.h"
#include "common/grpc/resolve.h"
#include "common/http/listen_address.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::cli::debug {
namespace {

constexpr size_t kResponseBytesMax = 256 << 20;

absl::StatusOr<int> ConnectTo(const ListenAddress& address, absl::Duration timeout) {
  std::string problem = "cannot resolve the host name";
  const std::atomic<bool> stop = false;
  const timeval limit = absl::ToTimeval(timeout);
  for (const sockaddr_storage& target : ResolveHost(address.host, std::to_string(address.port), timeout, stop)) {
    const int fd = socket(target.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) == 0 &&
        connect(fd, reinterpret_cast<const sockaddr*>(&target), sizeof(target)) == 0) {
      return fd;
    }
    problem = std::strerror(errno == EINPROGRESS ? ETIMEDOUT : errno);
    if (fd >= 0) close(fd);
  }
  return absl::UnavailableError(problem);
}

absl::StatusOr<std::string> ReadUntilClosed(int fd, absl::Duration deadline) {
  std::string received;
  while (ElapsedNow() < deadline) {
    pollfd readable = {fd, POLLIN, 0};
    const timespec wait = absl::ToTimespec(std::clamp(deadline - ElapsedNow(), absl::ZeroDuration(), absl::Hours(1)));
    if (ppoll(&readable, 1, &wait, nullptr) <= 0) continue;
    char buffer[16 << 10];
    const ssize_t size = read(fd, buffer, sizeof(buffer));
    if (size < 0) return absl::UnavailableError(std::strerror(errno));
    if (size == 0) return received;
    received.append(buffer, size);
    if (received.size() > kResponseBytesMax) return absl::ResourceExhaustedError("the response is too large");
  }
  return absl::DeadlineExceededError("no response within the timeout");
}

absl::StatusOr<HttpResponse> ParseResponse(const std::string& received) {
  HttpResponse response;
  const size_t head_size = received.find("\r\n\r\n");
  if (!received.starts_with("HTTP/1.") || head_size == std::string::npos ||
      !absl::SimpleAtoi(received.substr(std::strlen("HTTP/1.x "), 3), &response.status)) {
    return absl::UnavailableError("the connection closed without an HTTP response");
  }
  response.body = received.substr(head_size + 4);
  const std::string head = absl::AsciiStrToLower(received.substr(0, head_size + 2));
  if (head.find("\ncontent-length:") != std::string::npos &&
      head.find(fmt::format("\ncontent-length: {}\r", response.body.size())) == std::string::npos) {
    return absl::UnavailableError("the response is truncated");
  }
  return response;
}

}  // namespace

absl::StatusOr<HttpResponse> HttpGet(const std::string& address, const std::string& target, absl::Duration timeout,
                                     absl::Duration extra_wait) {
  ASSIGN_OR_RETURN(const ListenAddress parsed, ParseListenAddress(address));
  ASSIGN_OR_RETURN(const int fd, ConnectTo(parsed, timeout));
  const absl::Cleanup close_socket = [fd] { close(fd); };
  const std::string request = fmt::format("GET {} HTTP/1.0\r\nHost: {}\r\n\r\n", target, address);
  if (send(fd, request.data(), request.size(), MSG_NOSIGNAL) < 0) return absl::UnavailableError(std::strerror(errno));
  ASSIGN_OR_RETURN(const std::string received, ReadUntilClosed(fd, ElapsedNow() + timeout + extra_wait));
  return ParseResponse(received);
}

}  // namespace penstock::cli::debug
