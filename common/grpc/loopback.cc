#include "common/grpc/loopback.h"

#include <arpa/inet.h>
#include <netinet/in.h>

#include <string>

#include "absl/strings/match.h"

namespace penstock {
namespace {

bool IsLoopbackHostPort(std::string_view address) {
  std::string host(address.starts_with('[') ? address.substr(1, address.find(']') - 1)
                                            : address.substr(0, address.rfind(':')));
  if (in6_addr v6; inet_pton(AF_INET6, host.c_str(), &v6) == 1) {
    return IN6_IS_ADDR_LOOPBACK(&v6) || IN6_IS_ADDR_UNSPECIFIED(&v6) ||
           (IN6_IS_ADDR_V4MAPPED(&v6) && v6.s6_addr[12] == IN_LOOPBACKNET);
  }
  if (in_addr v4; inet_pton(AF_INET, host.c_str(), &v4) == 1) {
    return v4.s_addr == 0 || ntohl(v4.s_addr) >> 24 == IN_LOOPBACKNET;
  }
  return absl::EqualsIgnoreCase(host, "localhost");
}

}  // namespace

bool IsLoopbackTarget(std::string_view target) {
  if (target.starts_with("unix:") || target.starts_with("unix-abstract:")) return true;
  for (const std::string_view scheme : {"dns:///", "dns:", "ipv4:", "ipv6:"}) {
    if (target.starts_with(scheme)) target.remove_prefix(scheme.size());
  }
  for (size_t comma = target.find(','); comma != std::string_view::npos; comma = target.find(',')) {
    if (!IsLoopbackHostPort(target.substr(0, comma))) return false;
    target.remove_prefix(comma + 1);
  }
  return IsLoopbackHostPort(target);
}

}  // namespace penstock
