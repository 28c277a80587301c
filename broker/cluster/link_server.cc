#include "broker/cluster/link_server.h"

#include <map>
#include <optional>
#include <utility>

#include "broker/cluster/pipe.h"
#include "broker/rpc/server_credentials.h"
#include "common/grpc_time.h"
#include "common/status.h"
#include "common/status_grpc.h"
#include "fmt/format.h"
#include "grpcpp/grpcpp.h"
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

class GrpcLinkServer final : public LinkServer, private wire::Link::WithCallbackMethod_Follow<wire::Link::Service> {
 public:
  explicit GrpcLinkServer(Handlers handlers) : handlers_(std::move(handlers)) {}
  ~GrpcLinkServer() override {
    if (server_ != nullptr) server_->Shutdown(GrpcDeadline(absl::ZeroDuration()));
  }

  bool Listen(const std::string& address, const std::shared_ptr<grpc::ServerCredentials>& credentials) {
    const auto ping = static_cast<int>(absl::ToInt64Milliseconds(kLinkPing));
    grpc::ServerBuilder builder;
    builder.AddListeningPort(address, credentials, &port_);
    builder.AddChannelArgument(GRPC_ARG_ALLOW_REUSEPORT, 0);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, ping / 2);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, ping);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, ping);
    builder.RegisterService(this);
    server_ = builder.BuildAndStart();
    return server_ != nullptr;
  }

  int port() const override { return port_; }

  void Send(StreamId stream, wire::FromLeader message) override {
    std::shared_ptr<FollowerPipe> pipe;
    {
      MutexLock lock(mu_);
      if (const auto found = pipes_.find(stream); found != pipes_.end()) pipe = found->second;
    }
    if (pipe != nullptr) pipe->Send(std::move(message));
  }

 private:
  FollowReactor* Follow(grpc::CallbackServerContext*) override {
    MutexLock lock(mu_);
    const StreamId id = ++last_stream_;
    const auto pipe = pipes_[id] = std::make_shared<FollowerPipe>(
        [this, id](wire::FromFollower message) { handlers_.on_message(id, std::move(message)); },
        [this, id] { End(id); });
    pipe->Read();
    return pipe.get();
  }

  void End(StreamId stream) {
    handlers_.on_end(stream);
    MutexLock lock(mu_);
    pipes_.erase(stream);
  }

  grpc::Status CopyStore(grpc::ServerContext*, const wire::CopyStoreRequest* request,
                         grpc::ServerWriter<wire::CopyPiece>* writer) override {
    return ToGrpc(handlers_.send_store(*request, [&](const wire::CopyPiece& piece) { return writer->Write(piece); }));
  }

  const Handlers handlers_;
  int port_ = 0;
  Mutex mu_;
  StreamId last_stream_ ABSL_GUARDED_BY(mu_) = 0;
  std::map<StreamId, std::shared_ptr<FollowerPipe>> pipes_ ABSL_GUARDED_BY(mu_);
  std::unique_ptr<grpc::Server> server_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<LinkServer>> LinkServer::Start(const std::string& address, const TlsOptions& tls,
                                                              Handlers handlers) {
  ASSIGN_OR_RETURN(const auto credentials,
                   ServerCredentials(tls.certificate_file.empty() ? std::nullopt : std::optional(tls)));
  auto server = std::make_unique<GrpcLinkServer>(std::move(handlers));
  if (server->Listen(address, credentials)) return server;
  return absl::UnavailableError(
      fmt::format("cannot listen for other brokers on {}: the port is taken, or the address is not this machine's; set "
                  "cluster.address",
                  address));
}

}  // namespace penstock::broker
