#ifndef PENSTOCK_COMMON_HTTP_LISTEN_ADDRESS_H_
#define PENSTOCK_COMMON_HTTP_LISTEN_ADDRESS_H_

#include <sys/socket.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace penstock {

// Where a server listens: "127.0.0.1:7420", "[::1]:7420", "localhost:7420", "0.0.0.0:7420".
struct ListenAddress {
  std::string host;  // without brackets
  int port = 0;      // 0: any that is free

  // Only programs of this machine can reach it. A name other than localhost counts as reachable.
  bool IsLoopback() const;
};

// InvalidArgument says what would be valid.
absl::StatusOr<ListenAddress> ParseListenAddress(std::string_view text);

enum class BindMode : uint8_t { kReserve, kListen, kListenOnFirst };

struct BoundSocket {
  int fd = -1;  // non-blocking; the caller closes it
  sockaddr_storage address{};
};

// Binds TCP sockets to one port on the addresses of `host`, and returns at least one. Port "0" picks a free port.
// InvalidArgument if the host or port cannot be resolved, Unavailable if an address cannot be bound.
absl::StatusOr<std::vector<BoundSocket>> BindHost(const std::string& host, const std::string& port, BindMode mode);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_HTTP_LISTEN_ADDRESS_H_
