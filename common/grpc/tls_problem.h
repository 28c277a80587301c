#ifndef PENSTOCK_COMMON_GRPC_TLS_PROBLEM_H_
#define PENSTOCK_COMMON_GRPC_TLS_PROBLEM_H_

#include <atomic>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "common/grpc/client_tls.h"

namespace penstock {

// How every such text begins.
constexpr std::string_view kTlsProblem = "TLS: ";

// Why a client and the broker at host:port do not come together over TLS, by name, and what to do; empty: nothing is
// wrong there. gRPC says "certificate verify failed", and "Socket closed" where only one of the two speaks TLS. So this
// makes a connection of its own and looks. Blocks for at most `time`, and not when `stop` is set. The thread should
// have SIGPIPE blocked or ignored.
std::string TlsProblem(const std::string& host, const std::string& port, const ClientTls& tls, absl::Duration time,
                       const std::atomic<bool>& stop);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_TLS_PROBLEM_H_
