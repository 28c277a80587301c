#ifndef PENSTOCK_COMMON_GRPC_GRPC_LOG_H_
#define PENSTOCK_COMMON_GRPC_GRPC_LOG_H_

#include "spdlog/common.h"

namespace penstock {

// gRPC writes to standard error, in a form of its own, what it cannot return. From now on its lines go to the logger
// "grpc": errors, which are mostly about peers, at this level. Whoever sets GRPC_VERBOSITY sees all that it lets
// through, whatever log.level says. For the process; after SetUpLogging.
void LogForGrpc(spdlog::level::level_enum errors);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_GRPC_LOG_H_
