#include "broker/rpc/services.h"

#include <cstdlib>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/methods.h"
#include "broker/rpc/message_bytes.h"
#include "broker/rpc/streams.h"
#include "common/grpc_time.h"
#include "common/status.h"
#include "common/status_grpc.h"
#include "fmt/format.h"
#include "google/protobuf/arena.h"
#include "google/protobuf/descriptor.h"
#include "grpcpp/alarm.h"
#include "grpcpp/impl/codegen/server_callback_handlers.h"
#include "grpcpp/impl/codegen/service_type.h"

namespace penstock::broker {
namespace {

using google::protobuf::Message;
using grpc::ByteBuffer;
using grpc::CallbackServerContext;
using grpc::internal::MethodHandler;
using grpc::internal::RpcMethod;

// A call of a method that is no stream. Owns itself until OnDone.
class UnaryCall final : public grpc::ServerUnaryReactor, private Call {
 public:
  UnaryCall(const Method& method, const CallbackServerContext& context, ByteBuffer* response)
      : method_(method), context_(context), response_bytes_(*response), response_(method.response->New(&arena_)) {}

  // An enqueue that would be refused anyway is refused before it is parsed.
  void Start(Api& api, ByteBuffer request) {
    if (method_.right == Right::kEnqueue) {
      const absl::Status refusal = api.context.door.MayEnqueue(request.Length(), Patience());
      if (!refusal.ok()) return End(refusal);
    }
    Message* message = method_.request->New(&arena_);
    if (const absl::Status parsed = ParseRequest(&request, message); !parsed.ok()) return End(parsed);
    Run(method_, api, *message, response_, *this);
  }

  void OnCancel() override {
    if (wake_) wake_();
  }
  void OnDone() override { delete this; }

 private:
  Caller caller() const override { return {context_.peer()}; }
  absl::Duration Patience() const override { return TimeUntil(context_.raw_deadline()); }
  bool IsGone() const override { return context_.IsCancelled(); }
  void WakeAfter(absl::Duration time, std::function<void()> wake) override {
    wake_ = std::move(wake);
    alarm_.emplace();
    alarm_->Set(GrpcDeadline(time), [wake = wake_](bool fired) {
      if (fired) wake();
    });
  }
  void End(const absl::Status& status) override {
    if (status.ok()) WriteResponse(*response_, &response_bytes_);
    Finish(ToGrpc(status));
  }

  const Method& method_;
  const CallbackServerContext& context_;
  ByteBuffer& response_bytes_;
  google::protobuf::Arena arena_;  // of both messages
  Message* const response_;
  std::function<void()> wake_;  // constant once the method has returned
  std::optional<grpc::Alarm> alarm_;
};

template <class Request>
MethodHandler* ServeOut(Api& api, absl::StatusOr<OutStream*> (*start)(Api& api, const Request& request)) {
  return new grpc::internal::CallbackServerStreamingHandler<ByteBuffer, ByteBuffer>(
      [&api, start](CallbackServerContext*, const ByteBuffer* bytes) {
        ByteBuffer slices = *bytes;  // parsing takes them
        Request request;
        const absl::Status parsed = ParseRequest(&slices, &request);
        const absl::StatusOr<OutStream*> stream = parsed.ok() ? start(api, request) : parsed;
        if (stream.ok()) return *stream;
        const auto refused = std::make_shared<OutStream>(api.context.calls);
        refused->End(stream.status());
        refused->Begin();
        return refused.get();
      });
}

MethodHandler* ServeBothWays(Api& api, ByteStream* (*start)(ApiContext& context)) {
  return new grpc::internal::CallbackBidiHandler<ByteBuffer, ByteBuffer>(
      [&api, start](CallbackServerContext*) { return start(api.context); });
}

MethodHandler* Serve(Api& api, const Method& method) {
  if (method.run != nullptr) {
    return new grpc::internal::CallbackUnaryHandler<ByteBuffer, ByteBuffer>(
        [&api, &method](CallbackServerContext* context, const ByteBuffer* request, ByteBuffer* response) {
          auto* call = new UnaryCall(method, *context, response);
          call->Start(api, *request);
          return call;
        });
  }
  if (method.name == "penstock.v1.TaskService.EnqueueStream") return ServeBothWays(api, StartEnqueueStream);
  if (method.name == "penstock.v1.TaskService.WatchTask") return ServeOut(api, StartWatch);
  if (method.name == "penstock.v1.TaskService.SubscribeTasks") return ServeOut(api, StartSubscription);
  if (method.name == "penstock.v1.WorkerService.Work") return ServeBothWays(api, StartWorkStream);
  if (method.name == "penstock.v1.AdminService.CreateBackup") return ServeOut(api, StartBackup);
  std::abort();  // there is no other stream
}

// In place of what protoc would make, which has a function for every method.
class ApiService final : public grpc::Service {
 public:
  ApiService(Api& api, const google::protobuf::ServiceDescriptor& service) {
    for (int i = 0; i < service.method_count(); ++i) {
      const google::protobuf::MethodDescriptor& method = *service.method(i);
      const RpcMethod::RpcType type = method.client_streaming()   ? RpcMethod::BIDI_STREAMING
                                      : method.server_streaming() ? RpcMethod::SERVER_STREAMING
                                                                  : RpcMethod::NORMAL_RPC;
      const std::string& path = paths_.emplace_back(fmt::format("/{}/{}", service.full_name(), method.name()));
      AddMethod(new grpc::internal::RpcServiceMethod(path.c_str(), type, nullptr));
      MarkMethodRawCallback(i, Serve(api, *FindMethod(method.full_name())));
    }
  }

 private:
  std::deque<std::string> paths_;  // gRPC keeps pointers to them
};

struct Served {
  std::deque<ApiService> services;
  std::unique_ptr<GrpcServer> server;
};

}  // namespace

absl::StatusOr<std::shared_ptr<GrpcServer>> ServeApi(const GrpcServerOptions& options, Api& api) {
  const auto served = std::make_shared<Served>();
  std::vector<grpc::Service*> services;
  std::vector<std::string> names;
  for (const Method& method : Methods()) {
    const std::string name(method.name.substr(0, method.name.rfind('.')));
    if (!names.empty() && names.back() == name) continue;
    const auto* service = google::protobuf::DescriptorPool::generated_pool()->FindServiceByName(name);
    services.push_back(&served->services.emplace_back(api, *service));
    names.push_back(name);
  }
  ASSIGN_OR_RETURN(served->server, GrpcServer::Start(options, services, std::move(names)));
  return std::shared_ptr<GrpcServer>(served, served->server.get());
}

}  // namespace penstock::broker
