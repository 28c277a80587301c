#include "worker/daemon/push/address.h"

#include <algorithm>
#include <string_view>

namespace penstock::push {
namespace {

// From IANA's registries of special-purpose addresses.
constexpr std::string_view kSpecialNetworks[] = {
    "0.0.0.0/8",         // this host
    "10.0.0.0/8",        // private
    "100.64.0.0/10",     // carrier-grade NAT
    "127.0.0.0/8",       // loopback
    "168.63.129.16/32",  // not in the registry: Azure's host agent
    "169.254.0.0/16",    // link-local, including metadata services
    "172.16.0.0/12",     // private
    "192.0.0.0/24",      // protocol assignments
    "192.0.2.0/24",      // documentation
    "192.88.99.0/24",    // 6to4 relays
    "192.168.0.0/16",    // private
    "198.18.0.0/15",     // benchmarks
    "198.51.100.0/24",   // documentation
    "203.0.113.0/24",    // documentation
    "224.0.0.0/3",       // multicast, reserved and broadcast
    "2001::/23",         // protocol assignments, including Teredo
    "2001:db8::/32",     // documentation
    "2002::/16",         // 6to4
    "3fff::/20",         // documentation
};
constexpr size_t kIpv4Offset = 12;

bool IsIn(std::string_view network, const HostBytes& host) { return Subnet::Parse(network).value().Contains(host); }

bool IsPublic(HostBytes host) {
  constexpr HostBytes kMapped = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};
  // NAT64 leads to the embedded IPv4 address.
  if (IsIn("64:ff9b::/96", host)) std::copy_n(kMapped.begin(), kIpv4Offset, host.begin());
  if (!IsIn("0.0.0.0/0", host) && !IsIn("2000::/3", host)) return false;
  return std::none_of(std::begin(kSpecialNetworks), std::end(kSpecialNetworks),
                      [&](std::string_view network) { return IsIn(network, host); });
}

}  // namespace

bool MayDial(const HostBytes& host, std::span<const Subnet> allowed) {
  return IsPublic(host) ||
         std::any_of(allowed.begin(), allowed.end(), [&](const Subnet& network) { return network.Contains(host); });
}

}  // namespace penstock::push
