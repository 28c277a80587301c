// What comes over a connection to the HTTP port, in one piece or in two: the server answers or closes, and goes on.

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <memory>
#include <string>

#include "broker/monitoring/http_server.h"
#include "tests/reliability/fuzz/fuzz_input.h"

namespace penstock::broker {
namespace {

HttpServer& Server() {
  // Lives for ever: its threads need not end before the process.
  static HttpServer* const server = HttpServer::Start(
                                        {.address = "127.0.0.1:0"}, [] { return Health(); }, [] { return ""; })
                                        .value()
                                        .release();
  return *server;
}

// What the server says to `bytes` until it closes the connection, or says nothing for so long: where it waits for more,
// it does not always see that nothing will come, and lets the connection be silent for its idle time.
std::string RawHttp(std::string_view bytes, timeval silence) {
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(static_cast<uint16_t>(Server().port()));
  FUZZ_CHECK(connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0);
  while (!bytes.empty()) {
    const ssize_t sent = send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent <= 0) break;
    bytes.remove_prefix(static_cast<size_t>(sent));
  }
  shutdown(fd, SHUT_WR);
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &silence, sizeof(silence));
  std::string answer;
  char buffer[4'096];
  for (ssize_t got = 0; (got = recv(fd, buffer, sizeof(buffer), 0)) > 0;)
    answer.append(buffer, static_cast<size_t>(got));
  // No TIME_WAIT: a fuzzer would run out of ports.
  const linger at_once = {1, 0};
  setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
  close(fd);
  return answer;
}

}  // namespace
}  // namespace penstock::broker

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using penstock::broker::RawHttp;
  const std::string answer = RawHttp(penstock::fuzz::TextOf(data, size), {0, 50'000});
  FUZZ_CHECK(answer.empty() || answer.compare(0, 5, "HTTP/") == 0);
  // And the next one is served.
  static int calls = 0;
  if (++calls % 64 == 0) {
    const std::string well = RawHttp("GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", {60, 0});
    FUZZ_CHECK(well.find(" 200 ") != std::string::npos);
  }
  return 0;
}
