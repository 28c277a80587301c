#ifndef PENSTOCK_CLIENT_GRPC_DELETION_H_
#define PENSTOCK_CLIENT_GRPC_DELETION_H_

// The deletion calls of the gRPC client. See Client for their contracts.

#include <string>

#include "client/grpc_calls.h"

namespace penstock::grpc_deletion {

absl::StatusOr<DeleteTaskResult> ById(GrpcCalls& calls, TaskId id, const DeleteTaskOptions& options);
absl::StatusOr<DeleteTaskResult> ByKey(GrpcCalls& calls, const std::string& queue, const std::string& unique_key,
                                       const DeleteTaskOptions& options);

RelatedTaskCounts ToCounts(const v1::RelatedTasks& related);

}  // namespace penstock::grpc_deletion

#endif  // PENSTOCK_CLIENT_GRPC_DELETION_H_
