#ifndef PENSTOCK_CLIENT_GRPC_CURSORS_H_
#define PENSTOCK_CLIENT_GRPC_CURSORS_H_

// The source cursor calls of the gRPC client. See Client for their contracts.

#include <string>
#include <vector>

#include "client/grpc_calls.h"

namespace penstock::grpc_cursors {

absl::StatusOr<SourceCursor> Get(GrpcCalls& calls, const std::string& queue, const std::string& name);
absl::StatusOr<std::vector<SourceCursor>> List(GrpcCalls& calls, const std::string& name);
absl::StatusOr<AdvancedCursor> Advance(GrpcCalls& calls, const SourceCursor& cursor, std::vector<NewTask> tasks);

}  // namespace penstock::grpc_cursors

#endif  // PENSTOCK_CLIENT_GRPC_CURSORS_H_
