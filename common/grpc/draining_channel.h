#ifndef PENSTOCK_COMMON_GRPC_DRAINING_CHANNEL_H_
#define PENSTOCK_COMMON_GRPC_DRAINING_CHANNEL_H_

#include <memory>

#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "grpcpp/channel.h"
#include "grpcpp/support/channel_arguments.h"

namespace penstock {

using ChannelFactory = absl::FunctionRef<std::shared_ptr<grpc::Channel>(const grpc::ChannelArguments&)>;

// Creates a channel that can be released in any state.
//
// If a channel is destroyed while it waits for the server's HTTP/2 settings, and these still arrive, gRPC 1.51 never
// closes the socket (fixed in https://github.com/grpc/grpc/pull/32071). A channel that is released while connecting is
// therefore kept until its calls have ended, and then for `longest_attempt`, during which it opens no new connections.
std::shared_ptr<grpc::Channel> CreateDrainingChannel(grpc::ChannelArguments arguments, absl::Duration longest_attempt,
                                                     ChannelFactory create);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_DRAINING_CHANNEL_H_
