#ifndef PENSTOCK_BROKER_BACKUP_PEER_SERVICE_H_
#define PENSTOCK_BROKER_BACKUP_PEER_SERVICE_H_

#include <memory>
#include <vector>

#include "broker/backup/cluster_backups.h"
#include "grpcpp/impl/codegen/service_type.h"

namespace penstock::broker::backup {

// The BackupPeer service for the link port. `partitions` is indexed by number, and its elements outlive the service.
std::unique_ptr<grpc::Service> MakePeerService(std::vector<ClusterBackups*> partitions);

}  // namespace penstock::broker::backup

#endif  // PENSTOCK_BROKER_BACKUP_PEER_SERVICE_H_
