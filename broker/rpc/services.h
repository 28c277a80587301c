#ifndef PENSTOCK_BROKER_RPC_SERVICES_H_
#define PENSTOCK_BROKER_RPC_SERVICES_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/api.h"
#include "broker/api/methods.h"
#include "broker/rpc/grpc_server.h"
#include "grpcpp/impl/codegen/service_type.h"
#include "grpcpp/server_context.h"

namespace penstock::broker {

class StreamForwarder;

using CallerReader = Caller (*)(const grpc::CallbackServerContext& context, const Api& api);

// All services in api/methods.h, for one server. The API outlives them.
struct ApiServices {
  std::vector<std::unique_ptr<grpc::Service>> services;
  std::vector<std::string> names;
};
ApiServices MakeApiServices(Api& api, CallerReader caller_of, StreamForwarder* forwarder);
// A service that is not in Methods(). `methods` has all its methods, which are unary.
std::unique_ptr<grpc::Service> MakeService(absl::Span<const Method> methods, Api& api, CallerReader caller_of);

// The services of MakeApiServices, and the server that listens for clients. The API outlives it. Errors as
// GrpcServer::Start.
absl::StatusOr<std::shared_ptr<GrpcServer>> ServeApi(const GrpcServerOptions& options, Api& api,
                                                     StreamForwarder* forwarder = nullptr);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_SERVICES_H_
