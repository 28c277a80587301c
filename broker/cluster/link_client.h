#ifndef PENSTOCK_BROKER_CLUSTER_LINK_CLIENT_H_
#define PENSTOCK_BROKER_CLUSTER_LINK_CLIENT_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "broker/cluster/pipe.h"
#include "broker/cluster/wire.h"
#include "common/mutex.h"
#include "grpcpp/channel.h"
#include "grpcpp/client_context.h"
#include "grpcpp/support/client_callback.h"

namespace penstock::broker {

// A follower's stream to its leader. It is opened once: after its end the owner makes another. Any thread.
class LinkClient final
    : public Pipe<grpc::ClientBidiReactor<wire::FromFollower, wire::FromLeader>, wire::FromLeader, wire::FromFollower> {
 public:
  // `on_message` is called on a thread of gRPC.
  LinkClient(std::shared_ptr<grpc::Channel> channel, uint8_t partition,
             std::function<void(wire::FromLeader)> on_message);
  // Ends the stream, and waits for that. Not on a thread of gRPC.
  ~LinkClient() override;

  // Why it has ended; absent: it has not.
  std::optional<std::string> end() const;

  void OnDone(const grpc::Status& status) override;

 private:
  void Close() override { RemoveHold(); }

  const std::shared_ptr<grpc::Channel> channel_;
  grpc::ClientContext context_;
  mutable Mutex end_mu_;
  CondVar ended_;
  std::optional<std::string> end_ ABSL_GUARDED_BY(end_mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_LINK_CLIENT_H_
