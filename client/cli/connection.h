#ifndef PENSTOCK_CLIENT_CLI_CONNECTION_H_
#define PENSTOCK_CLIENT_CLI_CONNECTION_H_

#include <memory>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/cli/context.h"
#include "client/client_options.h"
#include "common/clock.h"
#include "common/grpc/route.h"
#include "common/status.h"
#include "google/protobuf/message.h"
#include "grpcpp/client_context.h"
#include "penstock/v1/access_service.grpc.pb.h"
#include "penstock/v1/admin_service.grpc.pb.h"
#include "penstock/v1/bulk_service.grpc.pb.h"
#include "penstock/v1/cluster_service.grpc.pb.h"
#include "penstock/v1/schedule_service.grpc.pb.h"
#include "penstock/v1/task_service.grpc.pb.h"
#include "penstock/v1/throttle_service.grpc.pb.h"
#include "penstock/v1/workflow_service.grpc.pb.h"

namespace penstock::cli {

using AccessStub = v1::AccessService::Stub;
using AdminStub = v1::AdminService::Stub;
using BulkStub = v1::BulkService::Stub;
using ClusterStub = v1::ClusterService::Stub;
using ScheduleStub = v1::ScheduleService::Stub;
using ThrottleStub = v1::ThrottleService::Stub;
using TaskStub = v1::TaskService::Stub;
using WorkflowStub = v1::WorkflowService::Stub;

// A method of a service, for instance &AdminStub::GetStatus.
template <class Stub, class Request, class Response>
using Method = grpc::Status (Stub::*)(grpc::ClientContext*, const Request&, Response*);

// What gRPC says when it could not connect, as people say it, with what to do.
std::string WhyNotConnected(const std::string& message);

// The broker as a command sees it: calls that block until their deadline, and errors that say what to do. Nothing is
// repeated that a broker may have done; in a cluster the leader is looked for. Used by one thread.
class Connection {
 public:
  // Connects at the first call. Of the options, broker, timeout and the files count. InvalidArgument: a file cannot be
  // read.
  static absl::StatusOr<std::unique_ptr<Connection>> Open(const ClientOptions& options, BrokerVersion version);

  // connection.Call(&AdminStub::GetStatus, request): the response, or the error explained. `timeout` 0: the options'.
  template <class Stub, class Request, class Response>
  absl::StatusOr<Response> Call(Method<Stub, Request, Response> method, const Request& request,
                                absl::Duration timeout = absl::ZeroDuration()) {
    if (timeout <= absl::ZeroDuration()) timeout = options_.timeout;
    Response response;
    RETURN_IF_ERROR(Ask(request, timeout, [&](Way& way, grpc::ClientContext* context) {
      return (way.stub<Stub>().*method)(context, request, &response);
    }));
    return response;
  }

  // The same for a call that answers again and again, until `deadline` (by ElapsedNow).
  template <class Stub, class Request, class Response, class Visit>
  absl::Status Read(std::unique_ptr<grpc::ClientReader<Response>> (Stub::*method)(grpc::ClientContext*, const Request&),
                    const Request& request, absl::Duration deadline, Visit visit) {
    return Ask(request, deadline - ElapsedNow(), [&](Way& way, grpc::ClientContext* context) {
      const auto reader = (way.stub<Stub>().*method)(context, request);
      for (Response response; reader->Read(&response);) visit(response);
      return reader->Finish();
    });
  }

  const std::shared_ptr<Route>& route() const { return route_; }
  // Whether any call has succeeded.
  bool has_succeeded() const { return has_succeeded_; }

 private:
  Connection(const ClientOptions& options, BrokerVersion version, std::shared_ptr<Route> route)
      : options_(options), broker_version_(version), route_(std::move(route)) {}

  absl::Status Ask(const google::protobuf::Message& request, absl::Duration timeout,
                   absl::FunctionRef<grpc::Status(Way&, grpc::ClientContext*)> rpc);

  const ClientOptions options_;
  const BrokerVersion broker_version_;
  const std::shared_ptr<Route> route_;
  bool has_succeeded_ = false;
};

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_CONNECTION_H_
