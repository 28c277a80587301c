#ifndef PENSTOCK_COMMON_GRPC_ROUTE_H_
#define PENSTOCK_COMMON_GRPC_ROUTE_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <typeindex>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "common/grpc/address_monitor.h"
#include "common/grpc/channel.h"
#include "common/grpc/connect_timeout.h"
#include "common/grpc/dns_refresh.h"
#include "common/leader_search.h"
#include "common/mutex.h"
#include "grpcpp/client_context.h"

namespace penstock {

// A connection to one broker. Any thread.
class Way {
 public:
  explicit Way(std::shared_ptr<ChannelMaker> maker);

  const std::string& broker() const { return maker_->broker(); }
  ChannelMaker& maker() const { return *maker_; }
  grpc::Channel& channel() const { return *channel_; }

  // For the MonitoredContext of each call. Null unless the broker has a DNS name.
  AddressMonitor* monitor() const { return monitor_.get(); }
  bool moved() const { return monitor_ != nullptr && monitor_->moved(); }
  // A new connection to the same broker.
  std::shared_ptr<Way> Reconnect() const { return std::make_shared<Way>(maker_); }

  // A NAT may have dropped a retired connection without telling either side, so new calls get another.
  bool retired() const { return retired_; }
  void Retire() { retired_ = true; }
  void OnReceived();
  // Retires the connection if it has received nothing since the call `began`, by ElapsedNow.
  void OnTimeout(absl::Duration began);

  // No request may be sent until the broker has reported a protocol number that is at least this build's. A failure
  // requires a new check, because another broker may be reached at the address afterwards.
  bool protocol_checked() const { return protocol_checked_; }
  void RequireProtocolCheck() { protocol_checked_ = false; }
  // Calls GetProtocol, and returns the call's error or BrokerIsOlder.
  grpc::Status CheckProtocol(grpc::ClientContext* context);
  // The same for a caller that has made the call itself.
  grpc::Status OnProtocol(const grpc::Status& status, uint32_t protocol);

  // It lives as long as the way.
  template <class Stub>
  Stub& stub() {
    MutexLock lock(mu_);
    std::shared_ptr<void>& found = stubs_[typeid(Stub)];
    if (found == nullptr) found = std::make_shared<Stub>(channel_);
    return *static_cast<Stub*>(found.get());
  }

  // Waits until an attempt to connect has ended, for `time` at most. True: it is connected.
  bool AwaitAttempt(absl::Duration time) const;

 private:
  const std::shared_ptr<ChannelMaker> maker_;
  const std::shared_ptr<grpc::Channel> channel_;
  const std::unique_ptr<AddressMonitor> monitor_;
  std::atomic<int64_t> received_micros_ = 0;  // by ElapsedNow
  std::atomic<bool> retired_ = false;
  std::atomic<bool> protocol_checked_ = false;
  Mutex mu_;
  std::map<std::type_index, std::shared_ptr<void>> stubs_ ABSL_GUARDED_BY(mu_);
};

// The way to a standalone broker, or to the one that leads a cluster. Any thread.
class Route {
 public:
  // Where one call goes.
  struct Attempt {
    std::shared_ptr<Way> way;
    uint64_t turn = 0;
    Way* operator->() const { return way.get(); }
  };
  using Next = LeaderSearch::Next;

  // `options.broker` may be a list. Errors as SplitBrokers and ChannelMaker::Open.
  static absl::StatusOr<std::shared_ptr<Route>> Open(ChannelOptions options);
  // The same brokers, over connections of its own.
  std::shared_ptr<Route> Another() const;

  Attempt Current();
  // Optional: call it several times per second. A long gap then shows that the process was frozen and sent no
  // keepalives, which retires all connections.
  void Tick();
  // The call has found its broker away, or not leading.
  Next OnFailure(const Attempt& attempt, const absl::Status& status);
  // Before a bidirectional stream starts: asks followers to forward it if the leader has proved unreachable.
  void PrepareStream(grpc::ClientContext* context) const;
  // Learns from the metadata of a forwarded call. REQUIRES: the call has received its initial metadata.
  void OnResponse(const Attempt& attempt, const grpc::ClientContext& context);
  bool in_cluster() const;
  // Whether connecting has timed out, so that the next attempts get more time.
  bool connects_slowly() const;
  // See ChannelMaker.
  std::string Token() const;

 private:
  struct OpenWay {
    std::shared_ptr<Way> way;
    DnsRefresh refresh;
    absl::Duration connect_timeout;

    void RefreshIfDue();
  };

  Route(std::shared_ptr<ChannelMaker> maker, std::vector<std::string> brokers)
      : maker_(std::move(maker)), search_(std::move(brokers)) {}

  void RetireAfterFreeze() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Before a reconnect: drops channels whose TLS files or connect timeout are out of date.
  void DropOutdatedWays(const std::string& broker) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  mutable Mutex mu_;
  std::shared_ptr<ChannelMaker> maker_ ABSL_GUARDED_BY(mu_);
  ConnectTimeout connect_timeout_ ABSL_GUARDED_BY(mu_);
  std::optional<absl::Time> last_tick_ ABSL_GUARDED_BY(mu_);  // only the wall clock counts a paused virtual machine
  LeaderSearch search_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, OpenWay> ways_ ABSL_GUARDED_BY(mu_);  // of the listed brokers and the last detour
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_ROUTE_H_
