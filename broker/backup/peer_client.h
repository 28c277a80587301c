#ifndef PENSTOCK_BROKER_BACKUP_PEER_CLIENT_H_
#define PENSTOCK_BROKER_BACKUP_PEER_CLIENT_H_

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/rpc/guard/tls_files.h"
#include "common/mutex.h"
#include "penstock/internal/v1/backup_peer.pb.h"

namespace grpc {
class Channel;
class ChannelCredentials;
}  // namespace grpc

namespace penstock::broker::backup {

using PeerRequest = ::penstock::internal::v1::BackupPeerRequest;
using PeerResponse = ::penstock::internal::v1::BackupPeerResponse;
// Called once, on any thread; must not block.
using PeerDone = std::function<void(const absl::StatusOr<PeerResponse>&)>;

// Calls the BackupPeer service of other brokers. Thread-safe.
class PeerClient {
 public:
  explicit PeerClient(TlsOptions tls);
  ~PeerClient() { Stop(); }

  void Send(const std::string& address, PeerRequest request, absl::Duration timeout, PeerDone done);
  // Cancels all calls and waits for their callbacks. Idempotent.
  void Stop();

 private:
  struct Pending;

  const TlsOptions tls_;
  Mutex mu_;
  CondVar ended_;
  bool stopped_ ABSL_GUARDED_BY(mu_) = false;
  std::shared_ptr<grpc::ChannelCredentials> credentials_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, std::shared_ptr<grpc::Channel>> channels_ ABSL_GUARDED_BY(mu_);
  std::set<std::shared_ptr<Pending>> pending_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_PEER_CLIENT_H_
