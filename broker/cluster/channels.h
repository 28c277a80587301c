#ifndef PENSTOCK_BROKER_CLUSTER_CHANNELS_H_
#define PENSTOCK_BROKER_CLUSTER_CHANNELS_H_

#include <memory>
#include <string>

#include "absl/time/time.h"
#include "broker/rpc/guard/tls_files.h"
#include "grpcpp/channel.h"
#include "grpcpp/security/credentials.h"

namespace penstock::broker {

// What a broker shows to other brokers and to etcd, and whom it believes. The files are read again when they change.
// Plain text if there is no certificate.
std::shared_ptr<grpc::ChannelCredentials> ClusterCredentials(const TlsOptions& tls);

// A connection of its own to host:port, past any proxy. It is asked whether it lives after `ping_after` of silence.
std::shared_ptr<grpc::Channel> ClusterChannel(const std::string& address,
                                              const std::shared_ptr<grpc::ChannelCredentials>& credentials,
                                              absl::Duration ping_after);

// The end of gRPC's message, which names the cause.
std::string CauseOf(const grpc::Status& status);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_CHANNELS_H_
