#include "broker/rpc/services.h"

#include <algorithm>
#include <cstdlib>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/access/guard.h"
#include "broker/api/methods.h"
#include "broker/rpc/bidi_call.h"
#include "broker/rpc/leader_hint.h"
#include "broker/rpc/message_bytes.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/status_grpc.h"
#include "common/mutex.h"
#include "common/peer.h"
#include "common/status.h"
#include "fmt/format.h"
#include "google/protobuf/arena.h"
#include "google/protobuf/descriptor.h"
#include "grpc/grpc_security_constants.h"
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

Caller CallerOf(const CallbackServerContext& context, const Api& api) {
  const std::string uri = context.peer();
  const std::optional<Peer> peer = Peer::FromUri(uri);
  Caller caller = {.address = peer ? peer->HostText() : uri, .via = "grpc", .peer = peer.value_or(Peer())};
  if (!api.gate.controlled()) return caller;
  const auto& metadata = context.client_metadata();
  if (const auto found = metadata.find("authorization"); found != metadata.end()) {
    api.gate.SetAuthorization({found->second.data(), found->second.size()}, &caller.credentials);
  }
  if (const std::shared_ptr<const grpc::AuthContext> auth = context.auth_context()) {
    for (const char* property : {GRPC_X509_SAN_PROPERTY_NAME, GRPC_X509_CN_PROPERTY_NAME}) {
      for (const grpc::string_ref& name : auth->FindPropertyValues(property)) {
        caller.credentials.certificate_names.emplace_back(name.data(), name.size());
      }
    }
  }
  const auto header = [&metadata](const char* name) {
    const auto found = metadata.find(name);
    return found == metadata.end() ? std::string_view() : std::string_view(found->second.data(), found->second.size());
  };
  Gate::DropProxyCertificate(header, &caller.credentials);
  return caller;
}

// The API that a port hands its calls to, and how it learns who calls.
struct Entrance {
  Api& api;
  CallerReader caller_of;
  StreamForwarder* forwarder;                     // null: the broker is standalone
  std::shared_ptr<DeferredReadTimer> read_timer;  // null: there are no bidirectional streams
};

// A call of a method that is no stream. Owns itself until OnDone.
class UnaryCall final : public grpc::ServerUnaryReactor, private Call {
 public:
  UnaryCall(const Method& method, const Entrance& entrance, CallbackServerContext& context, ByteBuffer* response)
      : method_(method),
        api_(entrance.api),
        caller_of_(entrance.caller_of),
        context_(context),
        response_bytes_(*response),
        heap_response_(IsProducerRight(method.right) && method.changes ? nullptr : method.response->New()),
        response_(heap_response_ != nullptr ? heap_response_.get() : method.response->New(&arena_)) {}

  void Start(const ByteBuffer& request) {
    if (api_.gate.controlled()) caller_ = caller_of_(context_, api_);
    if (!caller_ || caller_->credentials.await_keys == nullptr) return Dispatch(request);
    std::exchange(caller_->credentials.await_keys, nullptr)([this, request](const Credentials& decided) {
      if (IsGone()) return End(CallerIsGone());
      caller_->credentials = decided;
      Dispatch(request);
    });
  }

  // An enqueue that would be refused anyway is refused before it is parsed.
  void Dispatch(ByteBuffer request) {
    if (IsProducerRight(method_.right) && IsServedHere()) {
      const absl::Status refusal = api_.context.door.MayEnqueue(request.Length(), Patience());
      if (!refusal.ok() && !NeedsRequest(refusal)) {
        // How the broker is, is nothing that a stranger learns.
        const absl::Status admitted = api_.gate.Admit(caller().credentials, WallNow()).status();
        if (!admitted.ok()) api_.gate.CountRefusal(caller(), method_.name, admitted);
        return End(admitted.ok() ? refusal : admitted);
      }
    }
    Message* message = method_.request->New(&arena_);
    if (const absl::Status parsed = ParseRequest(&request, message); !parsed.ok()) return End(parsed);
    Run(method_, api_, *message, response_, *this);
  }

  void OnCancel() override {
    std::function<void()> wake;
    {
      MutexLock lock(mu_);
      cancelled_ = true;
      wake = wake_;
    }
    if (wake) wake();
  }
  void OnDone() override { delete this; }

 private:
  bool NeedsRequest(const absl::Status& refusal) const {
    // A full disk must not prevent the deletion of an upload, whether it is aborted or refused.
    if (method_.name.ends_with(".AbortUpload") || method_.name.ends_with(".UploadFile")) return true;
    // In inspection mode, the error depends on whether the request delivers a spool.
    return absl::IsFailedPrecondition(refusal) && method_.name.ends_with(".EnqueueMany");
  }

  // As far as that is known without the request.
  bool IsServedHere() const {
    return api_.router == nullptr ||
           (api_.context.limits.placement.partitions() == 1 && !has_conditions() && api_.cluster->Refusal().ok());
  }

  Caller caller() const override { return caller_ ? *caller_ : caller_of_(context_, api_); }
  // A call that is passed on may have come from the web port.
  bool has_conditions() const override { return caller_of_ != CallerOf; }
  absl::Duration Patience() const override { return TimeUntil(context_.raw_deadline()); }
  bool IsGone() const override { return context_.IsCancelled(); }
  ResponseSlot* response_slot() override { return &slot_; }
  void WakeAfter(absl::Duration time, std::function<void()> wake) override {
    {
      MutexLock lock(mu_);
      wake_ = wake;
      if (cancelled_) time = absl::ZeroDuration();
    }
    alarm_.emplace();
    alarm_->Set(GrpcDeadline(time), [wake = std::move(wake)](bool fired) {
      if (fired) wake();
    });
  }
  void End(const absl::Status& status) override {
    if (status.ok()) WriteResponse(*response_, &response_bytes_);
    heap_response_ = nullptr;
    if (status.ok() && method_.of_leader) AddLeaderHint(api_, context_);
    if (caller_of_ == CallerOf) api_.grpc_calls.Add(method_, status.code());
    Finish(ToGrpc(status));
  }

  const Method& method_;
  Api& api_;
  const CallerReader caller_of_;
  CallbackServerContext& context_;
  ByteBuffer& response_bytes_;
  google::protobuf::Arena arena_;           // of the request, and of an enqueue's response
  std::unique_ptr<Message> heap_response_;  // may be large, so it is freed early
  Message* const response_;
  ResponseSlot slot_;
  std::optional<grpc::Alarm> alarm_;
  std::optional<Caller> caller_;  // only with an access file

  Mutex mu_;
  std::function<void()> wake_ ABSL_GUARDED_BY(mu_);
  bool cancelled_ ABSL_GUARDED_BY(mu_) = false;
};

// A call of a method that answers with a stream. Owns itself until OnDone.
class StreamCall final : public grpc::ServerWriteReactor<ByteBuffer>, public OutStream {
 public:
  void Start(const Method& method, const Entrance& entrance, const CallbackServerContext& context, ByteBuffer bytes) {
    self_ = shared_from_this();
    method_ = &method;
    if (entrance.caller_of == CallerOf) counts_ = &entrance.api.grpc_calls;
    std::shared_ptr<Message> request(method.request->New());
    if (const absl::Status parsed = ParseRequest(&bytes, request.get()); !parsed.ok()) return End(parsed);
    Api& api = entrance.api;
    Caller caller = entrance.caller_of(context, api);
    const auto await_keys = std::exchange(caller.credentials.await_keys, nullptr);
    if (await_keys == nullptr) return Open(method, api, std::move(request), std::move(caller), self_);
    await_keys([&method, &api, request, caller, self = self_](const Credentials& decided) mutable {
      caller.credentials = decided;
      Open(method, api, request, caller, self);
    });
  }

  void OnWriteDone(bool ok) override {
    response_.Clear();
    Written(ok);
  }
  void OnCancel() override { End(CallerIsGone()); }
  void OnDone() override { self_.reset(); }

 private:
  void Write(std::unique_ptr<Message> message) override {
    WriteResponse(*message, &response_);
    StartWrite(&response_);
  }
  void Close(const absl::Status& status) override {
    if (counts_ != nullptr) counts_->Add(*method_, status.code());
    Finish(ToGrpc(status));
  }

  const Method* method_ = nullptr;
  CallTotals* counts_ = nullptr;  // null: another broker has forwarded the call
  std::shared_ptr<OutStream> self_;
  ByteBuffer response_;  // of the write that is under way
};

MethodHandler* ServeBothWays(const Entrance& entrance, const BidiMethod& method) {
  return new grpc::internal::CallbackBidiHandler<ByteBuffer, ByteBuffer>(
      [entrance, method](CallbackServerContext* context) {
        return StartBidiCall(method, entrance.api, entrance.forwarder, entrance.caller_of(*context, entrance.api),
                             *context, *entrance.read_timer);
      });
}

MethodHandler* Serve(const Entrance& entrance, const Method& method) {
  if (method.run != nullptr) {
    return new grpc::internal::CallbackUnaryHandler<ByteBuffer, ByteBuffer>(
        [entrance, &method](CallbackServerContext* context, const ByteBuffer* request, ByteBuffer* response) {
          auto* call = new UnaryCall(method, entrance, *context, response);
          call->Start(*request);
          return call;
        });
  }
  if (method.open != nullptr) {
    return new grpc::internal::CallbackServerStreamingHandler<ByteBuffer, ByteBuffer>(
        [entrance, &method](CallbackServerContext* context, const ByteBuffer* request) {
          const auto call = std::make_shared<StreamCall>();
          call->Start(method, entrance, *context, *request);
          return call.get();
        });
  }
  if (method.name == "penstock.v1.TaskService.EnqueueStream")
    return ServeBothWays(entrance, {method, StartEnqueueStream, PartitionOfEnqueueStream});
  if (method.name == "penstock.v1.WorkerService.Work")
    return ServeBothWays(entrance, {method, StartWorkStream, PartitionOfWorkStream});
  std::abort();  // there is no other stream both ways
}

// In place of what protoc would make, which has a function for every method.
class ApiService final : public grpc::Service {
 public:
  ApiService(const Entrance& entrance, const google::protobuf::ServiceDescriptor& service,
             absl::Span<const Method> rows) {
    for (int i = 0; i < service.method_count(); ++i) {
      const google::protobuf::MethodDescriptor& method = *service.method(i);
      const RpcMethod::RpcType type = method.client_streaming()   ? RpcMethod::BIDI_STREAMING
                                      : method.server_streaming() ? RpcMethod::SERVER_STREAMING
                                                                  : RpcMethod::NORMAL_RPC;
      const std::string& path = paths_.emplace_back(fmt::format("/{}/{}", service.full_name(), method.name()));
      AddMethod(new grpc::internal::RpcServiceMethod(path.c_str(), type, nullptr));
      const auto is_row = [&method](const Method& row) { return row.name == method.full_name(); };
      MarkMethodRawCallback(i, Serve(entrance, *std::find_if(rows.begin(), rows.end(), is_row)));
    }
  }

 private:
  std::deque<std::string> paths_;  // gRPC keeps pointers to them
};

struct Served {
  ApiServices services;
  std::unique_ptr<GrpcServer> server;
};

}  // namespace

ApiServices MakeApiServices(Api& api, CallerReader caller_of, StreamForwarder* forwarder) {
  ApiServices made;
  const Entrance entrance = {api, caller_of, forwarder, std::make_shared<DeferredReadTimer>()};
  for (const Method& method : Methods()) {
    const std::string name(method.name.substr(0, method.name.rfind('.')));
    if (std::find(made.names.begin(), made.names.end(), name) != made.names.end()) continue;
    const auto* service = google::protobuf::DescriptorPool::generated_pool()->FindServiceByName(name);
    made.services.push_back(std::make_unique<ApiService>(entrance, *service, Methods()));
    made.names.push_back(name);
  }
  return made;
}

std::unique_ptr<grpc::Service> MakeService(absl::Span<const Method> methods, Api& api, CallerReader caller_of) {
  const auto* service = methods.front().request->GetDescriptor()->file()->service(0);
  return std::make_unique<ApiService>(Entrance{api, caller_of, nullptr, nullptr}, *service, methods);
}

absl::StatusOr<std::shared_ptr<GrpcServer>> ServeApi(const GrpcServerOptions& options, Api& api,
                                                     StreamForwarder* forwarder) {
  const auto served = std::make_shared<Served>();
  served->services = MakeApiServices(api, CallerOf, forwarder);
  std::vector<grpc::Service*> services;
  for (const auto& service : served->services.services) services.push_back(service.get());
  ASSIGN_OR_RETURN(served->server, GrpcServer::Start(options, services, served->services.names));
  return std::shared_ptr<GrpcServer>(served, served->server.get());
}

}  // namespace penstock::broker
