#include "broker/rpc/grpc_server.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <utility>

#include "broker/rpc/guard/probe.h"
#include "broker/rpc/server_credentials.h"
#include "common/grpc/channel.h"
#include "common/grpc/grpc_log.h"
#include "common/grpc/grpc_time.h"
#include "common/logging.h"
#include "common/status.h"
#include "grpcpp/ext/proto_server_reflection_plugin.h"
#include "grpcpp/grpcpp.h"
#include "grpcpp/health_check_service_interface.h"
#include "grpcpp/impl/server_builder_option.h"
#include "grpcpp/resource_quota.h"

namespace penstock::broker {
namespace {

// A client that lets calls end holds no more than those that may be open, and as many that have just ended. One more
// than that for a client that gives up all that it has open at once, and begins anew.
constexpr uint64_t kCallsMax = 3;
constexpr int kStreamsMax = 1'000;  // that may be open on a connection
// The size of gRPC's read buffers (which needs a GrpcProcess). Each idle connection keeps two of the smallest, which
// fill 4 KiB with gRPC's header. A request that straddles two buffers often costs an extra flow control packet.
constexpr int kReadBytesMax = 64 << 10;
constexpr int kReadBytesMin = 4'000;

// Libgrpc++_reflection adds its plug-in to every server of the process when it is loaded; this takes it out again.
class WithoutReflection : public grpc::ServerBuilderOption {
 public:
  void UpdateArguments(grpc::ChannelArguments* arguments) override {}
  void UpdatePlugins(std::vector<std::unique_ptr<grpc::ServerBuilderPlugin>>* plugins) override {
    std::erase_if(*plugins, [](const auto& plugin) { return plugin->name() == "proto_server_reflection"; });
  }
};

// Without these options, the kernel keeps 4 MB for each peer that does not read, which counts against a container's
// memory. Data in flight is not limited. A kernel that lacks an option only buffers more.
void LimitUnsentData(int fd) {
  constexpr int kUnsentBytesMax = 256 << 10;
  // Equal to the keepalive's time and timeout, because a ping cannot pass a full socket.
  constexpr int kBlockedMillisMax = 30'000;
  setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kUnsentBytesMax, sizeof(kUnsentBytesMax));
  setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &kBlockedMillisMax, sizeof(kBlockedMillisMax));
}

void SetArguments(const GrpcServerOptions& options, grpc::ServerBuilder* builder) {
  const auto millis = [](absl::Duration time) { return static_cast<int>(absl::ToInt64Milliseconds(time)); };
  builder->SetMaxReceiveMessageSize(static_cast<int>(options.receive_message_bytes_max));
  builder->SetMaxSendMessageSize(-1);
  builder->AddChannelArgument(GRPC_ARG_MAX_METADATA_SIZE, 16 << 10);
  builder->AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, kStreamsMax);
  // Our clients ping to notice a dead connection; twice as often is still no flood.
  builder->AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, millis(kPingAfterInCluster / 2));
  builder->AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 3);
  builder->AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  // A peer whose machine is gone is noticed in half a minute.
  builder->AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, 20'000);
  builder->AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 10'000);
  builder->AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  builder->AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, millis(options.handshake_time_max));
  builder->AddChannelArgument(GRPC_ARG_MAX_CONNECTION_IDLE_MS, millis(options.idle_time_max));
  // gRPC unpacks a message before it looks at its size: 4 MB could be 4 GB.
  builder->SetCompressionAlgorithmSupportStatus(GRPC_COMPRESS_DEFLATE, false);
  builder->SetCompressionAlgorithmSupportStatus(GRPC_COMPRESS_GZIP, false);
  // ConnectionGuard looks at gRPC's own counters.
  builder->AddChannelArgument(GRPC_ARG_ENABLE_CHANNELZ, 1);
  // What gRPC has read at once it works through, whatever happens to the connection: megabytes of calls that are reset
  // would become hundreds of megabytes of memory.
  builder->AddChannelArgument(GRPC_ARG_TCP_MAX_READ_CHUNK_SIZE, kReadBytesMax);
  builder->AddChannelArgument(GRPC_ARG_TCP_MIN_READ_CHUNK_SIZE, kReadBytesMin);
  builder->AddChannelArgument(GRPC_ARG_TCP_READ_CHUNK_SIZE, kReadBytesMin);
  // No maximal connection age: a worker's stream lives as long as its worker.
}

}  // namespace

absl::StatusOr<std::unique_ptr<GrpcServer>> GrpcServer::Start(const GrpcServerOptions& options,
                                                              const std::vector<grpc::Service*>& services,
                                                              std::vector<std::string> service_names) {
  LogForGrpc(spdlog::level::warn);
  grpc::EnableDefaultHealthCheckService(true);
  ASSIGN_OR_RETURN(const std::shared_ptr<grpc::ServerCredentials> credentials, ServerCredentials(options.tls));
  ListenerOptions listening;
  listening.address = options.address;
  listening.connections_max = options.connections_max;
  listening.connections_per_address_max = options.connections_per_address_max;
  auto calls = std::make_unique<GrpcCallCounts>();
  listening.calls = calls.get();
  listening.calls_max = kCallsMax * kStreamsMax;
  listening.memory_max = options.memory_max;
  listening.message_max = options.receive_message_bytes_max;
  ASSIGN_OR_RETURN(std::unique_ptr<Listener> listener, Listener::Open(listening));
  // Names the plug-in's library, so that the linker keeps it.
  if (options.reflection) grpc::reflection::InitProtoReflectionServerBuilderPlugin();
  grpc::ServerBuilder builder;
  if (!options.reflection) builder.SetOption(std::make_unique<WithoutReflection>());
  constexpr auto kFromFd = grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD;
  Acceptor acceptor = builder.experimental().AddExternalConnectionAcceptor(kFromFd, credentials);
  Acceptor own_acceptor;
  if (options.tls && !options.tls->client_ca_file.empty()) {
    // The broker has no certificate that its own clients' authority signed.
    TlsOptions own = *options.tls;
    own.client_ca_file.clear();
    ASSIGN_OR_RETURN(const std::shared_ptr<grpc::ServerCredentials> own_credentials, ServerCredentials(own));
    own_acceptor = builder.experimental().AddExternalConnectionAcceptor(kFromFd, own_credentials);
  }
  SetArguments(options, &builder);
  grpc::ResourceQuota quota("broker");
  quota.Resize(options.buffer_bytes_max);
  builder.SetResourceQuota(quota);
  for (grpc::Service* service : services) builder.RegisterService(service);
  std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  if (server == nullptr) return absl::InternalError("cannot start the gRPC server");
  std::unique_ptr<GrpcServer> made(new GrpcServer);
  made->tls_ = options.tls;
  made->server_ = std::move(server);
  made->calls_ = std::move(calls);
  made->listener_ = std::move(listener);
  made->acceptor_ = std::move(acceptor);
  made->own_acceptor_ = std::move(own_acceptor);
  made->service_names_ = std::move(service_names);
  made->SetServing(true);
  made->listener_->Start([self = made.get()](int fd, bool own) {
    LimitUnsentData(fd);
    grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters connection;
    connection.fd = fd;
    connection.listener_fd = fd;  // only custom handshakers read it, but current gRPC rejects the default of -1
    (own && self->own_acceptor_ != nullptr ? self->own_acceptor_ : self->acceptor_)->HandleNewConnection(&connection);
  });
  return made;
}

GrpcServer::~GrpcServer() { Stop(absl::ZeroDuration()); }

absl::Status GrpcServer::Probe(absl::Duration time) const {
  const absl::Status answered = ProbeListener(*listener_, tls_.has_value(), time);
  if (answered.ok() || absl::IsFailedPrecondition(answered) || !tls_) return answered;
  const absl::Status files = CheckTlsFiles(*tls_);
  return files.ok() ? answered : absl::FailedPreconditionError(files.message());
}

void GrpcServer::SetServing(bool serving) {
  SetServing("", serving);
  for (const std::string& name : service_names_) SetServing(name, serving);
}

void GrpcServer::SetServing(const std::string& service, bool serving) {
  server_->GetHealthCheckService()->SetServingStatus(service, serving);
}

void GrpcServer::Stop(absl::Duration grace) {
  if (std::exchange(stopped_, true)) return;
  server_->GetHealthCheckService()->SetServingStatus(false);  // also of names that are no services
  listener_->Stop();
  server_->Shutdown(GrpcDeadline(grace));
  server_->Wait();
}

}  // namespace penstock::broker
