#ifndef PENSTOCK_BROKER_ROUTING_FORWARDER_H_
#define PENSTOCK_BROKER_ROUTING_FORWARDER_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "broker/api/methods.h"
#include "broker/api/outbound/budget.h"
#include "broker/cluster/channels.h"
#include "broker/cluster/wire.h"
#include "broker/rpc/guard/tls_files.h"
#include "broker/rpc/streams.h"
#include "common/mutex.h"
#include "grpcpp/channel.h"
#include "grpcpp/security/credentials.h"
#include "grpcpp/server_context.h"

namespace penstock::broker {

// Passes calls on to the ports that other brokers have for brokers. Any thread; never blocks.
class Forwarder {
 public:
  // `calls` outlives it, and has all that are under way: stopping those ends them.
  Forwarder(const TlsOptions& tls, OpenCalls& calls);
  // Waits until gRPC is done with all calls.
  ~Forwarder();

  using Done = std::function<void(const absl::Status&)>;
  // Converts the final status of a forwarded stream into the status for its client.
  using MapStatus = std::function<absl::Status(const absl::Status&)>;
  // `request` and `response` live until `done` is called. Gives what ends the call early. REQUIRES: caller.passed_on.
  std::function<void()> Ask(const std::string& address, const Method& method, const google::protobuf::Message& request,
                            const Caller& caller, absl::Duration patience, google::protobuf::Message* response,
                            Done done);
  // The same for a method that answers with a stream; it reads as fast as `stream` is written.
  void Open(const std::string& address, const Method& method, std::shared_ptr<const google::protobuf::Message> request,
            const Caller& caller, std::shared_ptr<const Pass> pass, const std::shared_ptr<OutStream>& stream,
            MapStatus map_status);
  // The same for a bidirectional stream.
  StreamHandler* Proxy(const std::string& address, const Method& method, const Caller& caller,
                       std::shared_ptr<const Pass> pass, StreamTransport& client, outbound::Budget& budget,
                       MapStatus map_status);
  void AddAuditEntry(const std::string& address, wire::AuditEntry entry, Done done);
  void AddCoolings(const std::string& address, wire::Coolings coolings, Done done);
  void AddRevocations(const std::string& address, wire::Revocations revocations, Done done);

  // Cancels the partition's calls to brokers other than `leader`, which may never respond.
  void CancelStale(uint8_t partition, const std::string& leader);
  // Waits until no unary call that changes something is in flight, for `timeout` at most.
  void AwaitChanges(absl::Duration timeout);

 private:
  class Passed;

  template <class Request>
  void Add(const std::string& address, std::string_view method, Request request, Done done);
  std::shared_ptr<Passed> Begin(const std::string& address, const Caller* caller, absl::Duration patience,
                                int window_bytes = 0);
  // Each Acquire is followed by one Release, after which the forwarder may be destroyed.
  std::shared_ptr<grpc::Channel> Acquire(const std::string& address, int window_bytes);
  void Release();
  // The calls that CancelStale cancels once `address` no longer leads the caller's partition.
  OpenCalls& CallsTo(const std::string& address, const Caller& caller);

  const std::shared_ptr<grpc::ChannelCredentials> credentials_;
  OpenCalls& calls_;
  Mutex mu_;
  CondVar ended_;
  std::map<std::pair<std::string, int>, RefreshingChannel> channels_ ABSL_GUARDED_BY(mu_);  // by address and window
  std::map<std::pair<uint32_t, std::string>, OpenCalls> by_leader_ ABSL_GUARDED_BY(mu_);    // never erased
  size_t changes_in_flight_ ABSL_GUARDED_BY(mu_) = 0;
  size_t under_way_ ABSL_GUARDED_BY(mu_) = 0;
};

// Who calls, as the broker that has passed the call on says it. A CallerReader (broker/rpc/services.h).
Caller CallerPassedOn(const grpc::CallbackServerContext& context, const Api& api);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ROUTING_FORWARDER_H_
