#include "broker/backup/peer_service.h"

#include <utility>

#include "common/grpc/status_grpc.h"
#include "penstock/internal/v1/backup_peer.grpc.pb.h"

namespace penstock::broker::backup {
namespace {

class PeerService final : public ::penstock::internal::v1::BackupPeer::CallbackService {
 public:
  explicit PeerService(std::vector<ClusterBackups*> partitions) : partitions_(std::move(partitions)) {}

  grpc::ServerUnaryReactor* Run(grpc::CallbackServerContext* context, const PeerRequest* request,
                                PeerResponse* response) override {
    grpc::ServerUnaryReactor* const reactor = context->DefaultReactor();
    const auto done = [reactor, response](const absl::StatusOr<PeerResponse>& result) {
      if (result.ok()) *response = *result;
      reactor->Finish(ToGrpc(result.status()));
    };
    if (request->partition() < partitions_.size()) {
      partitions_[request->partition()]->Serve(*request, done);
    } else {
      done(absl::FailedPreconditionError("its cluster.partitions does not have this partition"));
    }
    return reactor;
  }

 private:
  const std::vector<ClusterBackups*> partitions_;
};

}  // namespace

std::unique_ptr<grpc::Service> MakePeerService(std::vector<ClusterBackups*> partitions) {
  return std::make_unique<PeerService>(std::move(partitions));
}

}  // namespace penstock::broker::backup
