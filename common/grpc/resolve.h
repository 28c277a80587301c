#ifndef PENSTOCK_COMMON_GRPC_RESOLVE_H_
#define PENSTOCK_COMMON_GRPC_RESOLVE_H_

#include <sys/socket.h>

#include <atomic>
#include <string>
#include <vector>

#include "absl/time/time.h"

namespace penstock {

// Returns the addresses of a host, or none if the lookup fails, takes longer than `time`, or `stop` is set.
std::vector<sockaddr_storage> ResolveHost(const std::string& host, const std::string& port, absl::Duration time,
                                          const std::atomic<bool>& stop);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_RESOLVE_H_
