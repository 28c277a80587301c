#ifndef PENSTOCK_BROKER_CLUSTER_ETCD_ENDPOINT_H_
#define PENSTOCK_BROKER_CLUSTER_ETCD_ENDPOINT_H_

#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/cluster/channels.h"
#include "broker/cluster/cluster_options.h"
#include "common/mutex.h"
#include "grpcpp/channel.h"
#include "grpcpp/client_context.h"
#include "penstock/internal/v1/etcd.pb.h"

namespace penstock::broker::etcd {

namespace pb = internal::etcd;

// The connection to one address of cluster.etcd. With cluster.etcd_user it logs in, and does so again when the member
// rejects the token. Tokens are per member, because a member forgets them when it restarts. Thread-safe.
class Endpoint {
 public:
  Endpoint(std::string address, RefreshingChannel channel, const ClusterOptions& options);
  // Cancels all calls and waits for their callbacks.
  ~Endpoint();

  // `done(status, response)` runs once, on a gRPC thread and never inside Call. errors.h lists the status codes. The
  // timeout excludes a login. The request must be idempotent.
  template <class Response, class Request, class Done>
  void Call(const char* method, Request request, absl::Duration timeout, Done done) {
    auto response = std::make_shared<Response>();
    Start({method, std::make_shared<Request>(std::move(request)), response, timeout,
           [response, callback = std::move(done)](const absl::Status& status) { callback(status, *response); }});
  }

  // See RefreshingChannel.
  void OnNoResponse();
  // Later calls use a new connection, for which a load balancer may choose another member.
  void Reconnect();

  const std::string& address() const { return address_; }

 private:
  struct Rpc {
    const char* method = nullptr;
    std::shared_ptr<const google::protobuf::MessageLite> request;
    std::shared_ptr<google::protobuf::MessageLite> response;
    absl::Duration timeout;
    std::function<void(const absl::Status&)> done;
    bool retried = false;
  };

  void Start(Rpc rpc);
  void Dispatch(Rpc rpc) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void SendWithToken(Rpc rpc) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Transmit(Rpc rpc, const std::string& token) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnResponse(Rpc rpc, const std::string& token, absl::Status status);
  void LogInIfDue() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnLogin(const absl::Status& status, const std::string& token);

  const std::string address_;
  const std::string user_;
  const std::string password_file_;

  Mutex mu_;
  CondVar finished_;
  RefreshingChannel channel_ ABSL_GUARDED_BY(mu_);
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  std::list<grpc::ClientContext> in_flight_ ABSL_GUARDED_BY(mu_);
  std::optional<std::string> token_ ABSL_GUARDED_BY(mu_);  // empty: authentication is disabled in etcd
  std::vector<Rpc> awaiting_login_ ABSL_GUARDED_BY(mu_);
  int logins_in_flight_ ABSL_GUARDED_BY(mu_) = 0;
  int login_slowdown_ ABSL_GUARDED_BY(mu_) = 1;
  absl::Duration next_login_ ABSL_GUARDED_BY(mu_);
  absl::Status login_error_ ABSL_GUARDED_BY(mu_);
};

// One for each entry of cluster.etcd. REQUIRES: the options are valid.
std::vector<std::unique_ptr<Endpoint>> Connect(const ClusterOptions& options);

}  // namespace penstock::broker::etcd

#endif  // PENSTOCK_BROKER_CLUSTER_ETCD_ENDPOINT_H_
