#include "tests/reliability/hostile/attacks.h"

#include "fmt/format.h"
#include "grpcpp/create_channel.h"

namespace penstock::hostile {

std::shared_ptr<grpc::Channel> Dial(const Target& target) {
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 100);
  arguments.SetMaxSendMessageSize(-1);
  return grpc::CreateCustomChannel(fmt::format("127.0.0.1:{}", target.port), grpc::InsecureChannelCredentials(),
                                   arguments);
}

}  // namespace penstock::hostile
