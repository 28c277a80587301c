#ifndef PENSTOCK_WORKER_DAEMON_PUSH_ADDRESS_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_ADDRESS_H_

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>

#include "common/peer.h"

namespace penstock::push {

// An IPv4 or IPv6 network. IPv4 is mapped into IPv6, as in HostBytes.
struct Network {
  HostBytes address = {};
  size_t prefix_bits = 0;

  // CIDR notation, or a single address.
  static std::optional<Network> Parse(std::string_view text);
  bool Contains(const HostBytes& host) const;
};

// Whether a URL from a task may lead to this address: it is public, or in one of the `allowed` networks.
bool MayDial(const HostBytes& host, std::span<const Network> allowed);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_ADDRESS_H_
