#include "broker/cluster/addresses.h"

#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <memory>

#include "common/peer.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr int kEtcdPort = 2379;
constexpr int kLinkPort = 7422;

std::string MachineName() {
  std::array<char, 256> name = {};
  return gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "localhost";
}

// The machine's own address on the way to `to`; empty: there is no way. Connecting a datagram socket sends nothing.
std::string OwnAddressTowards(const ListenAddress& to) {
  addrinfo wanted = {};
  wanted.ai_socktype = SOCK_DGRAM;
  addrinfo* found = nullptr;
  if (getaddrinfo(to.host.c_str(), std::to_string(to.port).c_str(), &wanted, &found) != 0) return "";
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found, freeaddrinfo);
  const int fd = socket(found->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return "";
  sockaddr_storage own = {};
  socklen_t size = sizeof own;
  const bool known = connect(fd, found->ai_addr, found->ai_addrlen) == 0 &&
                     getsockname(fd, reinterpret_cast<sockaddr*>(&own), &size) == 0;
  close(fd);
  return known ? Peer::From(own).HostText() : "";
}

}  // namespace

absl::StatusOr<EtcdAddress> ParseEtcdAddress(std::string_view text, bool tls) {
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (!text.starts_with(scheme)) continue;
    tls = scheme == "https://";
    text.remove_prefix(scheme.size());
  }
  if (text.ends_with('/')) text.remove_suffix(1);
  const bool has_port = text.find(':') != std::string_view::npos && !text.ends_with(']');
  ASSIGN_OR_RETURN(ListenAddress at,
                   ParseListenAddress(has_port ? std::string(text) : fmt::format("{}:{}", text, kEtcdPort)));
  return EtcdAddress{std::move(at), tls};
}

std::string JoinAddress(const std::string& host, int port) {
  return host.find(':') == std::string::npos ? fmt::format("{}:{}", host, port) : fmt::format("[{}]:{}", host, port);
}

absl::StatusOr<ListenAddress> LinkAddress(const ClusterOptions& options, const std::string& api) {
  if (!options.address.empty()) return ParseListenAddress(options.address);
  ASSIGN_OR_RETURN(ListenAddress beside, ParseListenAddress(api));
  if (beside.port != 0) beside.port = kLinkPort;
  return beside;
}

std::string HostForOthers(const ClusterOptions& options, const ListenAddress& listens) {
  if (!options.host.empty()) return options.host;
  if (listens.host != "0.0.0.0" && listens.host != "::") return listens.host;
  std::string host = MachineName();
  for (const std::string& text : options.etcd) {
    const absl::StatusOr<EtcdAddress> etcd = ParseEtcdAddress(text, false);
    const std::string own = etcd.ok() ? OwnAddressTowards(etcd->at) : "";
    if (own.empty()) continue;
    host = own;
    if (!ListenAddress{own}.IsLoopback()) break;
  }
  return host;
}

std::string BrokerName(const ClusterOptions& options) {
  if (!options.broker_name.empty()) return options.broker_name;
  const std::string name = MachineName();
  return name.substr(0, name.find('.'));
}

}  // namespace penstock::broker
