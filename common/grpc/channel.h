#ifndef PENSTOCK_COMMON_GRPC_CHANNEL_H_
#define PENSTOCK_COMMON_GRPC_CHANNEL_H_

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/access_token.h"
#include "common/grpc/tls_problem.h"
#include "common/grpc/token.h"
#include "common/mutex.h"
#include "grpcpp/channel.h"
#include "grpcpp/security/credentials.h"

namespace penstock {

// A connection over which nothing has come for so long is asked whether it lives, also while nothing is under way: the
// way through a NAT or a dead link is noticed as lost before anybody needs it. The broker lets its clients ask twice as
// often as those of a cluster do (broker/rpc/grpc_server.cc), and would send those away that ask more.
constexpr absl::Duration kPingAfter = absl::Seconds(10);
// A leader that stands still closes no connection, and is to be left by the time another one has taken over.
constexpr absl::Duration kPingAfterInCluster = absl::Seconds(2);

class TokenFunction;

struct ChannelOptions {
  // host:port
  std::string broker;
  // The pause between attempts to connect, which grows from the first to the second.
  absl::Duration reconnect_min = absl::Milliseconds(50);
  absl::Duration reconnect_max = absl::Seconds(5);
  // `text` is read by Open.
  ClientTls tls;
  // As TokenSource::Open takes them, unless the token is a function.
  AccessToken token;
  std::string token_file;
  // How long an attempt to connect may take: as long as a broker gives a connection to greet it.
  absl::Duration connect_timeout = absl::Seconds(10);
  // A broker takes more than one ping a second for a flood.
  absl::Duration ping_after = kPingAfter;
  absl::Duration ping_timeout = absl::Seconds(5);
  bool ping_when_idle = true;
  // How long a look at what is wrong may take; only tests take more time.
  absl::Duration look = absl::Seconds(2);
};

// The proxy through which a broker on that host is reached; empty: none.
//
// A broker is reached directly: http_proxy and https_proxy are meant for the web, and most proxies refuse anything
// else. Whoever has to pass one names it in grpc_proxy, the variable that gRPC has for that, with exceptions in
// no_grpc_proxy or no_proxy; it does not count for this machine itself.
std::string ProxyTo(std::string_view host);

// Makes all connections of clients, workers and the CLI to their broker, so that they behave alike, and says why one
// does not come about. Any thread.
class ChannelMaker {
 public:
  // Reads the files. InvalidArgument names one that cannot be read.
  static absl::StatusOr<std::shared_ptr<ChannelMaker>> Open(ChannelOptions options);
  ~ChannelMaker();

  // The same for another broker, without reading the files again. `in_cluster`: it is given up on sooner, and
  // `connect_timeout` applies.
  std::shared_ptr<ChannelMaker> For(std::string broker, bool in_cluster, absl::Duration connect_timeout) const;
  // Rereads the TLS files. Null: they are unchanged, or unusable, as in the middle of a renewal.
  std::shared_ptr<ChannelMaker> WithRenewedTls();
  // Whether host() is a DNS name that this machine's resolver looks up.
  bool UsesSystemResolver() const;
  const std::string& host() const { return host_; }
  const std::string& broker() const { return options_.broker; }

  // Each channel has a connection of its own, made at the first call.
  std::shared_ptr<grpc::Channel> Make() const;

  // Whether calls to `broker` would send the token in plaintext to another machine, without the user's consent.
  bool ExposesTokenTo(const std::string& broker) const;

  // The token that a stream would show now. Empty: there is none, or it comes from a function.
  std::string Token() const { return token_ == nullptr ? "" : token_->Get(absl::ZeroDuration()); }

  // The status of a call that may have failed for want of a connection, with the cause by name where TLS is to blame.
  // What is not known yet is found out on a thread of its own, mostly in a moment, and then counts for a while; this
  // waits for it for at most `time`. nullopt: it is still not known, and the next call that fails may ask again.
  std::optional<absl::Status> Explain(const absl::Status& status, absl::Duration time);

 private:
  struct Cause {
    std::string problem;  // empty: not TLS
    absl::Duration known_until = -absl::InfiniteDuration();
  };

  ChannelMaker(ChannelOptions options, std::shared_ptr<TokenSource> token, std::shared_ptr<TokenFunction> function);
  // Begins to find out the cause of gRPC's message, if there is a thread for it.
  void Look(const std::string& message) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  const ChannelOptions options_;
  const std::shared_ptr<TokenSource> token_;             // null: none is shown
  const std::shared_ptr<TokenFunction> token_function_;  // in place of token_
  std::string host_;
  std::string port_;
  std::string proxy_;  // empty: none
  std::shared_ptr<grpc::ChannelCredentials> credentials_;

  std::atomic<bool> stop_ = false;
  std::atomic<bool> warned_of_files_ = false;
  Mutex mu_;
  CondVar looked_;
  std::map<std::string, Cause> causes_ ABSL_GUARDED_BY(mu_);  // by gRPC's message
  bool looking_ ABSL_GUARDED_BY(mu_) = false;
  std::thread looker_;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_CHANNEL_H_
