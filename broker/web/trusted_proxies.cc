#include "broker/web/trusted_proxies.h"

#include <algorithm>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/text.h"

namespace penstock::broker::web {
namespace {

// Some load balancers append the client's port.
std::optional<Peer> ParseHop(std::string_view text) {
  if (text.starts_with('[')) return ParseIp(text.substr(1, text.find(']') - 1));
  return ParseIp(text.find(':') == text.rfind(':') ? text.substr(0, text.find(':')) : text);
}

}  // namespace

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
