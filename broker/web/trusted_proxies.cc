#include "broker/web/trusted_proxies.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::web {
namespace {

constexpr size_t kIpv6Bits = 128;
constexpr size_t kIpv4Bits = 32;

bool IsIpv6(std::string_view address) { return address.find(':') != std::string_view::npos; }

std::optional<Peer> ParseIp(std::string_view text) {
  return Peer::FromUri(IsIpv6(text) ? fmt::format("ipv6:[{}]:0", text) : fmt::format("ipv4:{}:0", text));
}

// Some load balancers append the client's port.
std::optional<Peer> ParseHop(std::string_view text) {
  if (text.starts_with('[')) return ParseIp(text.substr(1, text.find(']') - 1));
  return ParseIp(text.find(':') == text.rfind(':') ? text.substr(0, text.find(':')) : text);
}

}  // namespace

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

TrustedProxies::TrustedProxies(const WebOptions& options) : user_header_(absl::AsciiStrToLower(options.user_header)) {
  for (const std::string& text : options.trusted_proxies) subnets_.push_back(Subnet::Parse(text).value());
}

bool TrustedProxies::IsTrusted(const std::string& address) const {
  if (subnets_.empty()) return false;
  const std::optional<Peer> peer = ParseIp(address);
  return peer && std::any_of(subnets_.begin(), subnets_.end(),
                             [&peer](const Subnet& subnet) { return subnet.Contains(peer->host); });
}

std::string TrustedProxies::ClientAddress(const HttpRequest& request) const {
  std::string address = request.address;
  if (subnets_.empty()) return address;
  const std::string header = request.JoinedHeader("x-forwarded-for");
  const std::vector<absl::string_view> hops = absl::StrSplit(header, ',');
  for (auto hop = hops.rbegin(); hop != hops.rend() && IsTrusted(address); ++hop) {
    const std::optional<Peer> peer = ParseHop(ToStd(absl::StripAsciiWhitespace(*hop)));
    if (!peer) break;
    address = peer->HostText();
  }
  return address;
}

std::string TrustedProxies::User(const HttpRequest& request) const {
  return !user_header_.empty() && IsTrusted(request.address) ? request.JoinedHeader(user_header_) : "";
}

std::string_view TrustedProxies::ClientScheme(const HttpRequest& request) const {
  std::string_view hint = request.Header("origin");
  if (hint.empty() && IsTrusted(request.address)) hint = request.Header("x-forwarded-proto");
  return hint.starts_with("https") ? "https" : hint.starts_with("http") ? "http" : "";
}

}  // namespace penstock::broker::web
