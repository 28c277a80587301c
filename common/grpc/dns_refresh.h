#ifndef PENSTOCK_COMMON_GRPC_DNS_REFRESH_H_
#define PENSTOCK_COMMON_GRPC_DNS_REFRESH_H_

#include <string_view>

#include "absl/time/time.h"
#include "grpcpp/channel.h"

namespace penstock {

// For GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, whose default is 30 s.
inline constexpr int kDnsMinIntervalMillis = 500;

// Decides when to replace a channel so that its host name is resolved again. After a failed lookup, gRPC's resolver
// backs off for up to two minutes, and no channel argument shortens that. One thread.
class DnsRefresh {
 public:
  static constexpr absl::Duration kInterval = absl::Seconds(1);

  // `target`: as gRPC takes it.
  explicit DnsRefresh(std::string_view target);

  // False for IP addresses, localhost and Unix sockets.
  bool uses_dns() const { return uses_dns_; }
  // True once every check for kInterval has found the channel unable to connect.
  bool IsDue(grpc::Channel& channel);

 private:
  bool uses_dns_;
  absl::Duration due_at_ = absl::InfiniteDuration();
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_DNS_REFRESH_H_
