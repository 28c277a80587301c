#ifndef PENSTOCK_COMMON_GRPC_LOOPBACK_H_
#define PENSTOCK_COMMON_GRPC_LOOPBACK_H_

#include <string_view>

namespace penstock {

// Whether a gRPC target is a Unix socket, localhost, or a loopback or unspecified address. Resolves no names.
bool IsLoopbackTarget(std::string_view target);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_LOOPBACK_H_
