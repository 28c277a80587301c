#ifndef PENSTOCK_BROKER_CLUSTER_CHANNELS_H_
#define PENSTOCK_BROKER_CLUSTER_CHANNELS_H_

#include <memory>
#include <string>

#include "absl/time/time.h"
#include "broker/rpc/guard/tls_files.h"
#include "common/grpc/dns_refresh.h"
#include "grpcpp/channel.h"
#include "grpcpp/security/credentials.h"

namespace penstock::broker {

// What a broker shows to other brokers and to etcd, and whom it believes. The files are read again when they change.
// Plain text if there is no certificate.
std::shared_ptr<grpc::ChannelCredentials> ClusterCredentials(const TlsOptions& tls);

// A connection of its own to host:port, past any proxy. It is asked whether it lives after `ping_after` of silence.
// `window_bytes` fixes the receive window; with 0, gRPC adapts it to the link.
std::shared_ptr<grpc::Channel> ClusterChannel(const std::string& address,
                                              const std::shared_ptr<grpc::ChannelCredentials>& credentials,
                                              absl::Duration ping_after, int window_bytes = 0);

// A long-lived ClusterChannel that follows changes of its DNS address. One thread at a time.
class RefreshingChannel {
 public:
  RefreshingChannel(std::string address, std::shared_ptr<grpc::ChannelCredentials> credentials,
                    absl::Duration ping_after, int window_bytes = 0);

  // The channel for the next call.
  std::shared_ptr<grpc::Channel> Get();
  // A response is overdue: the server may have moved without closing the connection. Calls in flight continue.
  void OnNoResponse();
  // The next call opens a new connection. Calls in flight continue.
  void Replace();

 private:
  std::string address_;
  std::shared_ptr<grpc::ChannelCredentials> credentials_;
  absl::Duration ping_after_;
  int window_bytes_;
  DnsRefresh refresh_;
  std::shared_ptr<grpc::Channel> channel_;
  absl::Duration created_at_;
};

// The end of gRPC's message, which names the cause.
std::string CauseOf(const grpc::Status& status);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_CHANNELS_H_
