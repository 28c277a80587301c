#include "common/grpc/dns_refresh.h"

#include <algorithm>

#include "common/clock.h"

namespace penstock {
namespace {

bool IsDnsTarget(std::string_view target) {
  for (const std::string_view prefix : {"unix:", "unix-abstract:", "ipv4:", "ipv6:", "[", "localhost:"}) {
    if (target.starts_with(prefix)) return false;
  }
  return target.find_first_not_of("0123456789.:") != std::string_view::npos;
}

}  // namespace

DnsRefresh::DnsRefresh(std::string_view target) : uses_dns_(IsDnsTarget(target)) {}

bool DnsRefresh::IsDue(grpc::Channel& channel) {
  if (!uses_dns_ || channel.GetState(/*try_to_connect=*/false) != GRPC_CHANNEL_TRANSIENT_FAILURE) {
    due_at_ = absl::InfiniteDuration();
    return false;
  }
  const absl::Duration now = ElapsedNow();
  due_at_ = std::min(due_at_, now + kInterval);
  return now >= due_at_;
}

}  // namespace penstock
