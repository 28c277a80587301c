#include "broker/cluster/link_client.h"

#include <utility>

#include "broker/cluster/channels.h"
#include "penstock/internal/v1/link.grpc.pb.h"

namespace penstock::broker {

LinkClient::LinkClient(std::shared_ptr<grpc::Channel> channel, uint8_t partition,
                       std::function<void(wire::FromLeader)> on_message)
    : Pipe(std::move(on_message)), channel_(std::move(channel)) {
  context_.AddMetadata(kPartitionKey, std::to_string(partition));
  wire::Link::NewStub(channel_)->async()->Follow(&context_, this);
  AddHold();  // writes come from other threads than gRPC's
  Read();
  StartCall();
}

LinkClient::~LinkClient() {
  context_.TryCancel();
  MutexLock lock(end_mu_);
  while (!end_) ended_.Wait(end_mu_);
}

std::optional<std::string> LinkClient::end() const {
  MutexLock lock(end_mu_);
  return end_;
}

void LinkClient::OnDone(const grpc::Status& status) {
  MutexLock lock(end_mu_);
  end_ = status.ok() ? "the peer closed the stream" : CauseOf(status);
  ended_.SignalAll();
}

}  // namespace penstock::broker
