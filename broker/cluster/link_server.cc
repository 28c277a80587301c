#include "broker/cluster/link_server.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "broker/cluster/pipe.h"
#include "broker/rpc/server_credentials.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/status_grpc.h"
#include "common/status.h"
#include "fmt/format.h"
#include "grpcpp/grpcpp.h"
#include "grpcpp/resource_quota.h"
#include "penstock/internal/v1/link.grpc.pb.h"

namespace penstock::broker {
namespace {

using FollowReactor = grpc::ServerBidiReactor<wire::FromFollower, wire::FromLeader>;

class FollowerPipe final : public Pipe<FollowReactor, wire::FromFollower, wire::FromLeader> {
 public:
  FollowerPipe(std::function<void(wire::FromFollower)> on_message, std::function<void()> on_done)
      : Pipe(std::move(on_message)), on_done_(std::move(on_done)) {}

  using Pipe::Read;
  // It may delete this.
  void OnDone() override { std::exchange(on_done_, nullptr)(); }

 private:
  void Close() override { Finish(grpc::Status::OK); }

  std::function<void()> on_done_;
};

grpc::Status NoMember() { return {grpc::StatusCode::UNAVAILABLE, kNoMember}; }

class RefusedFollower final : public FollowReactor {
 public:
  RefusedFollower() { Finish(NoMember()); }
  void OnDone() override { delete this; }
};

// A partition that there is not stands for whatever is no number.
uint32_t PartitionOfCall(const grpc::ServerContextBase& context) {
  const auto found = context.client_metadata().find(kPartitionKey);
  uint32_t partition = 0;
  const bool is_number = found == context.client_metadata().end() ||
                         absl::SimpleAtoi({found->second.data(), found->second.size()}, &partition);
  return is_number ? partition : UINT32_MAX;
}

using LinkService = wire::Link::WithCallbackMethod_Follow<wire::Link::WithCallbackMethod_AddAuditEntry<
    wire::Link::WithCallbackMethod_AddCoolings<wire::Link::WithCallbackMethod_AddRevocations<wire::Link::Service>>>>;

class GrpcLinkServer final : public LinkServer, private LinkService {
 public:
  explicit GrpcLinkServer(PassedOn passed_on) : passed_on_(std::move(passed_on)) {}
  ~GrpcLinkServer() override {
    if (server_ != nullptr) server_->Shutdown(GrpcDeadline(absl::ZeroDuration()));
  }

  bool Listen(const std::string& address, const std::shared_ptr<grpc::ServerCredentials>& credentials) {
    const auto ping = static_cast<int>(absl::ToInt64Milliseconds(kLinkPing));
    grpc::ServerBuilder builder;
    builder.AddListeningPort(address, credentials, &port_);
    builder.AddChannelArgument(GRPC_ARG_ALLOW_REUSEPORT, 0);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, ping / 4);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, ping);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, ping);
    builder.AddChannelArgument(GRPC_ARG_MAX_METADATA_SIZE, 64 << 10);  // a forwarded caller may have many groups
    builder.SetMaxReceiveMessageSize(-1);  // the broker that passes a call on has checked its size
    builder.SetResourceQuota(grpc::ResourceQuota("link").Resize(passed_on_.buffer_bytes));
    builder.RegisterService(this);
    for (const auto& service : passed_on_.api.services) builder.RegisterService(service.get());
    server_ = builder.BuildAndStart();
    return server_ != nullptr;
  }

  int port() const override { return port_; }

  void Attach(uint8_t partition, Handlers handlers) override {
    MutexLock lock(mu_);
    handlers_[partition] = std::make_shared<const Handlers>(std::move(handlers));
  }

  void Detach(uint8_t partition) override {
    MutexLock lock(mu_);
    handlers_.erase(partition);
    const auto is_of_it = [partition](const auto& call) { return call.second.partition == partition; };
    for (const auto& call : calls_) {
      if (is_of_it(call)) call.second.context->TryCancel();
    }
    while (std::any_of(calls_.begin(), calls_.end(), is_of_it)) ended_.Wait(mu_);
  }

  void Send(StreamId stream, wire::FromLeader message) override {
    std::shared_ptr<FollowerPipe> pipe;
    {
      MutexLock lock(mu_);
      if (const auto found = calls_.find(stream); found != calls_.end()) pipe = found->second.pipe;
    }
    if (pipe != nullptr) pipe->Send(std::move(message));
  }

 private:
  struct LinkCall {
    uint32_t partition = 0;
    grpc::ServerContextBase* context = nullptr;
    std::shared_ptr<FollowerPipe> pipe;  // null unless the call is Follow
  };

  // Null handlers: the call is refused.
  std::pair<StreamId, std::shared_ptr<const Handlers>> Begin(grpc::ServerContextBase* context)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    const auto found = handlers_.find(PartitionOfCall(*context));
    if (found == handlers_.end()) return {};
    calls_[++last_stream_] = {found->first, context, nullptr};
    return {last_stream_, found->second};
  }

  void End(StreamId stream) {
    MutexLock lock(mu_);
    calls_.erase(stream);
    ended_.SignalAll();
  }

  FollowReactor* Follow(grpc::CallbackServerContext* context) override {
    MutexLock lock(mu_);
    const auto call = Begin(context);
    if (call.second == nullptr) return new RefusedFollower();
    const auto pipe = calls_[call.first].pipe = std::make_shared<FollowerPipe>(
        [call](wire::FromFollower message) { call.second->on_message(call.first, std::move(message)); },
        [this, call] {
          call.second->on_end(call.first);
          End(call.first);
        });
    pipe->Read();
    return pipe.get();
  }

  grpc::Status CopyStore(grpc::ServerContext* context, const wire::CopyStoreRequest* request,
                         grpc::ServerWriter<wire::CopyPiece>* writer) override {
    const auto [stream, handlers] = [&] {
      MutexLock lock(mu_);
      return Begin(context);
    }();
    if (handlers == nullptr) return NoMember();
    const absl::Status sent =
        handlers->send_store(*request, [&](const wire::CopyPiece& piece) { return writer->Write(piece); });
    End(stream);
    return ToGrpc(sent);
  }

  grpc::Status ApproveDiscard(grpc::ServerContext* context, const wire::DiscardRequest* request,
                              wire::DiscardResponse* response) override {
    const auto [stream, handlers] = [&] {
      MutexLock lock(mu_);
      return Begin(context);
    }();
    if (handlers == nullptr) return NoMember();
    const absl::Status approval = handlers->approve_discard(*request, response);
    End(stream);
    return ToGrpc(approval);
  }

  grpc::ServerUnaryReactor* AddAuditEntry(grpc::CallbackServerContext* context, const wire::AuditEntry* entry,
                                          wire::Added*) override {
    return Add(context, passed_on_.add_audit_entry, *entry);
  }

  grpc::ServerUnaryReactor* AddCoolings(grpc::CallbackServerContext* context, const wire::Coolings* coolings,
                                        wire::Added*) override {
    return Add(context, passed_on_.add_coolings, *coolings);
  }

  grpc::ServerUnaryReactor* AddRevocations(grpc::CallbackServerContext* context, const wire::Revocations* revocations,
                                           wire::Added*) override {
    return Add(context, passed_on_.add_revocations, *revocations);
  }

  template <class Request>
  static grpc::ServerUnaryReactor* Add(grpc::CallbackServerContext* context, const PassedOn::Add<Request>& add,
                                       const Request& request) {
    grpc::ServerUnaryReactor* const reactor = context->DefaultReactor();
    const auto done = [reactor](const absl::Status& status) { reactor->Finish(ToGrpc(status)); };
    add(request, done);
    return reactor;
  }

  const PassedOn passed_on_;
  int port_ = 0;
  Mutex mu_;
  CondVar ended_;
  std::map<uint32_t, std::shared_ptr<const Handlers>> handlers_ ABSL_GUARDED_BY(mu_);
  StreamId last_stream_ ABSL_GUARDED_BY(mu_) = 0;
  std::map<StreamId, LinkCall> calls_ ABSL_GUARDED_BY(mu_);
  std::unique_ptr<grpc::Server> server_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<LinkServer>> LinkServer::Start(const std::string& address, const TlsOptions& tls,
                                                              PassedOn passed_on) {
  ASSIGN_OR_RETURN(const auto credentials,
                   ServerCredentials(tls.certificate_file.empty() ? std::nullopt : std::optional(tls)));
  auto server = std::make_unique<GrpcLinkServer>(std::move(passed_on));
  if (server->Listen(address, credentials)) return server;
  return absl::UnavailableError(fmt::format(
      "cannot listen for other brokers on {}: the port is in use, or the address is not local; set cluster.address",
      address));
}

}  // namespace penstock::broker
