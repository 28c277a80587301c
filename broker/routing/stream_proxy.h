#ifndef PENSTOCK_BROKER_ROUTING_STREAM_PROXY_H_
#define PENSTOCK_BROKER_ROUTING_STREAM_PROXY_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "broker/api/open_calls.h"
#include "broker/api/outbound/budget.h"
#include "broker/rpc/eviction_notice.h"
#include "broker/rpc/streams.h"
#include "common/mutex.h"
#include "grpcpp/channel.h"
#include "grpcpp/client_context.h"
#include "grpcpp/support/client_callback.h"

namespace penstock::broker {

// Relays a bidirectional stream between a client and the leader without parsing it. Each direction holds one message
// and reads the next when that is written, so HTTP/2 flow control applies end to end.
class StreamProxy final : public StreamHandler, public OpenCall, public std::enable_shared_from_this<StreamProxy> {
 public:
  // Receives the status of the call to the leader, and returns the status for the client.
  using OnEnd = std::function<grpc::Status(const grpc::Status&)>;

  StreamProxy(StreamTransport& client, outbound::Budget& budget) : client_(client), budget_(budget), leader_(*this) {}

  grpc::ClientContext& context() { return context_; }
  void Start(const std::shared_ptr<grpc::Channel>& channel, std::string path, OnEnd on_end);
  void Stop(const absl::Status&) override { context_.TryCancel(); }
  void Revoke(const absl::Status& why) override;

 private:
  class LeaderStream final : public grpc::ClientBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer> {
   public:
    explicit LeaderStream(StreamProxy& proxy) : proxy_(proxy) {}
    void OnReadDone(bool ok) override;
    void OnWriteDone(bool ok) override;
    void OnDone(const grpc::Status& status) override;

   private:
    StreamProxy& proxy_;
  };

  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override;
  void OnCancel() override;
  void OnDone() override { self_.reset(); }

  void RelayResponse();
  // Stops relaying, and tells the leader as soon as no request is being written. Idempotent.
  void Evict();

  StreamTransport& client_;
  outbound::Budget& budget_;
  std::string path_;
  grpc::ClientContext context_;
  LeaderStream leader_;
  OnEnd on_end_;
  std::shared_ptr<StreamProxy> self_;
  grpc::ByteBuffer request_;
  grpc::ByteBuffer response_;
  std::shared_ptr<outbound::Reservation> reservation_;  // of response_
  const grpc::ByteBuffer notice_ = EvictionNotice();
  std::atomic<bool> evicted_ = false;

  Mutex mu_;
  bool writing_request_ ABSL_GUARDED_BY(mu_) = false;
  bool requests_ended_ ABSL_GUARDED_BY(mu_) = false;
  bool leader_closed_ ABSL_GUARDED_BY(mu_) = false;
  absl::Status revoked_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ROUTING_STREAM_PROXY_H_
