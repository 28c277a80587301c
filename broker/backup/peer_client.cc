#include "broker/backup/peer_client.h"

#include <utility>

#include "broker/cluster/channels.h"
#include "broker/cluster/pipe.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/status_grpc.h"
#include "penstock/internal/v1/backup_peer.grpc.pb.h"

namespace penstock::broker::backup {

struct PeerClient::Pending {
  grpc::ClientContext context;
  PeerRequest request;
  PeerResponse response;
};

PeerClient::PeerClient(TlsOptions tls) : tls_(std::move(tls)) {}

void PeerClient::Send(const std::string& address, PeerRequest request, absl::Duration timeout, PeerDone done) {
  const auto call = std::make_shared<Pending>();
  call->request = std::move(request);
  call->context.set_deadline(GrpcDeadline(timeout));
  std::shared_ptr<grpc::Channel> channel;
  {
    MutexLock lock(mu_);
    if (!stopped_) {
      if (credentials_ == nullptr) credentials_ = ClusterCredentials(tls_);
      std::shared_ptr<grpc::Channel>& cached = channels_[address];
      // A disconnected channel may keep an old address or a failed DNS lookup for minutes. Calls are too rare for
      // RefreshingChannel, which needs several of them to notice.
      if (cached == nullptr || cached->GetState(/*try_to_connect=*/false) != GRPC_CHANNEL_READY) {
        cached = ClusterChannel(address, credentials_, kLinkPing);
      }
      channel = cached;
      pending_.insert(call);
    }
  }
  if (channel == nullptr) return done(absl::UnavailableError("the broker is stopping"));
  const auto on_end = [this, weak = std::weak_ptr(call), done = std::move(done)](const grpc::Status& status) {
    status.ok() ? done(weak.lock()->response) : done(FromGrpc(status));
    MutexLock lock(mu_);
    pending_.erase(weak.lock());
    ended_.SignalAll();
  };
  ::penstock::internal::v1::BackupPeer::NewStub(channel)->async()->Run(&call->context, &call->request, &call->response,
                                                                       on_end);
}

void PeerClient::Stop() {
  std::set<std::shared_ptr<Pending>> pending;
  {
    MutexLock lock(mu_);
    stopped_ = true;
    pending = pending_;
  }
  for (const auto& call : pending) call->context.TryCancel();
  MutexLock lock(mu_);
  while (!pending_.empty()) ended_.Wait(mu_);
}

}  // namespace penstock::broker::backup
