#include "common/subnet.h"

#include "absl/strings/numbers.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr size_t kIpv6Bits = 128;
constexpr size_t kIpv4Bits = 32;

bool IsIpv6(std::string_view address) { return address.find(':') != std::string_view::npos; }

}  // namespace

std::optional<Peer> ParseIp(std::string_view text) {
  return Peer::FromUri(IsIpv6(text) ? fmt::format("ipv6:[{}]:0", text) : fmt::format("ipv4:{}:0", text));
}

std::optional<Subnet> Subnet::Parse(std::string_view text) {
  const std::string_view host = text.substr(0, text.find('/'));
  const std::optional<Peer> peer = ParseIp(host);
  const size_t width = IsIpv6(host) ? kIpv6Bits : kIpv4Bits;
  size_t bits = width;
  if (host != text && !absl::SimpleAtoi(ToAbsl(text.substr(host.size() + 1)), &bits)) return std::nullopt;
  if (!peer || bits > width) return std::nullopt;
  return Subnet{peer->host, kIpv6Bits - width + bits};
}

bool Subnet::Contains(const HostBytes& host) const {
  for (size_t bit = 0; bit < prefix_bits; ++bit) {
    if (((host[bit / 8] ^ address[bit / 8]) & (0x80 >> bit % 8)) != 0) return false;
  }
  return true;
}

}  // namespace penstock
