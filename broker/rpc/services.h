#ifndef PENSTOCK_BROKER_RPC_SERVICES_H_
#define PENSTOCK_BROKER_RPC_SERVICES_H_

#include <memory>

#include "absl/status/statusor.h"
#include "broker/api/api.h"
#include "broker/rpc/grpc_server.h"

namespace penstock::broker {

// The API over gRPC: all services in api/methods.h, and the server that listens. The API outlives it. Errors as
// GrpcServer::Start.
absl::StatusOr<std::shared_ptr<GrpcServer>> ServeApi(const GrpcServerOptions& options, Api& api);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_SERVICES_H_
