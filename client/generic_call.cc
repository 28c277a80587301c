#include "client/generic_call.h"

#include <memory>

#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "common/json/reader.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"
#include "google/protobuf/descriptor.pb.h"
#include "google/protobuf/util/json_util.h"
#include "grpcpp/impl/client_unary_call.h"
#include "penstock/v1/access_service.pb.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/broadcast_service.pb.h"
#include "penstock/v1/bulk_service.pb.h"
#include "penstock/v1/cluster_service.pb.h"
#include "penstock/v1/dev_service.pb.h"
#include "penstock/v1/file_service.pb.h"
#include "penstock/v1/output_service.pb.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/source_service.pb.h"
#include "penstock/v1/stats_service.pb.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"
#include "penstock/v1/worker_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock {
namespace {

absl::StatusOr<const google::protobuf::MethodDescriptor*> FindUnaryMethod(const std::string& name) {
  const std::string full_name =
      "penstock.v1." +
      absl::StrReplaceAll(absl::StripPrefix(absl::StripPrefix(name, "/"), "penstock.v1."), {{"/", "."}});
  // One message per service. A lookup by name alone would let the static linker drop the descriptors of unused files.
  for (const google::protobuf::Descriptor* anchor :
       {v1::GetCallerRequest::descriptor(), v1::GetStatusRequest::descriptor(), v1::GetBulkJobRequest::descriptor(),
        v1::GetClusterRequest::descriptor(), v1::AdvanceClockRequest::descriptor(),
        v1::GetScheduleRequest::descriptor(), v1::GetStatsRequest::descriptor(), v1::GetTaskRequest::descriptor(),
        v1::GetThrottleRequest::descriptor(), v1::WorkRequest::descriptor(), v1::GetWorkflowRequest::descriptor(),
        v1::GetCursorRequest::descriptor(), v1::ReadBroadcastRequest::descriptor(), v1::EmitRequest::descriptor(),
        v1::ReadFileRequest::descriptor()}) {
    const google::protobuf::ServiceDescriptor& service = *anchor->file()->service(0);
    for (int i = 0; i < service.method_count(); ++i) {
      const google::protobuf::MethodDescriptor* method = service.method(i);
      if (method->full_name() != full_name) continue;
      if (!method->client_streaming() && !method->server_streaming()) return method;
      return InvalidField("method", fmt::format("'{}' is a streaming method; only unary methods can be called", name));
    }
  }
  return InvalidField("method",
                      fmt::format("unknown method '{}'; expected a name such as 'AdminService.ListQueues'", name));
}

std::unique_ptr<google::protobuf::Message> NewMessage(const google::protobuf::Descriptor* type) {
  return std::unique_ptr<google::protobuf::Message>(
      google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
}

}  // namespace

absl::StatusOr<std::string> GenericCall(GrpcCalls& calls, const std::string& method_name,
                                        const std::string& request_json) {
  ASSIGN_OR_RETURN(const google::protobuf::MethodDescriptor* method, FindUnaryMethod(method_name));
  const auto request = NewMessage(method->input_type());
  if (const absl::Status status = api_json::ReadMessage(request_json, request.get()); !status.ok()) {
    return InvalidField("request", ToStd(status.message()));
  }

  const auto response = NewMessage(method->output_type());
  const std::string path = fmt::format("/{}/{}", method->service()->full_name(), method->name());
  const grpc::internal::RpcMethod rpc(path.c_str(), grpc::internal::RpcMethod::NORMAL_RPC);
  // As generated stubs do; grpc::GenericStub has no blocking call.
  const auto send = [&](Way& way, grpc::ClientContext* context) {
    return grpc::internal::BlockingUnaryCall<google::protobuf::MessageLite, google::protobuf::MessageLite>(
        &way.channel(), rpc, context, *request, response.get());
  };
  const bool idempotent = method->options().idempotency_level() != google::protobuf::MethodOptions::IDEMPOTENCY_UNKNOWN;
  RETURN_IF_ERROR(calls.Call(send, idempotent ? GrpcCalls::IfAway::kRepeat : GrpcCalls::IfAway::kGiveUp));

  std::string json;
  if (const auto status = google::protobuf::util::MessageToJsonString(*response, &json); !status.ok()) {
    return absl::InternalError("the call succeeded, but its response has no JSON form: " +
                               std::string(status.message()));
  }
  return json;
}

}  // namespace penstock
