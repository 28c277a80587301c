#ifndef PENSTOCK_COMMON_SUBNET_H_
#define PENSTOCK_COMMON_SUBNET_H_

#include <cstddef>
#include <optional>
#include <string_view>

#include "common/peer.h"

namespace penstock {

// Parses an IPv4 or IPv6 address without brackets or a port. Ignores an IPv6 zone.
std::optional<Peer> ParseIp(std::string_view text);

// An IPv4 or IPv6 network. IPv4 is mapped into IPv6, as in HostBytes.
struct Subnet {
  // Accepts CIDR notation or a single address.
  static std::optional<Subnet> Parse(std::string_view text);
  bool Contains(const HostBytes& host) const;

  HostBytes address = {};
  size_t prefix_bits = 0;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_SUBNET_H_
