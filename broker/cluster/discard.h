#ifndef PENSTOCK_BROKER_CLUSTER_DISCARD_H_
#define PENSTOCK_BROKER_CLUSTER_DISCARD_H_

// A follower's side of discarding its store to make room for a copy of the leader's (rule 10). The calls block.

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "broker/cluster/cluster_options.h"
#include "broker/cluster/entry_log.h"
#include "broker/cluster/messages.h"
#include "broker/cluster/wire.h"
#include "broker/storage/disk/data_dir.h"
#include "grpcpp/channel.h"
#include "grpcpp/client_context.h"

namespace penstock::broker {

BrokerId BrokerIdOf(const DataDir& data, const ClusterOptions& options);

// Returns the leader's record if it approves. FailedPrecondition: it has refused. `context` is a new one.
absl::StatusOr<ClusterRecord> AskToDiscard(const std::shared_ptr<grpc::Channel>& leader, uint8_t partition,
                                           const wire::DiscardRequest& request, grpc::ClientContext* context);

// Whether the history of the leader's `record` contains every entry of `log`, and the last commit in `noted`. After a
// rollback of etcd it may not (rule 8). The last entry counts too, because only a running replica knows if it is
// committed.
bool LeaderHasLog(const ClusterRecord& record, const EntryLog& log, const ClusterRecord& noted);

// For a broker whose store is closed because its disk is full. Such a broker cannot apply the deletions that would free
// space. This reports it to the leader, and discards the store if a copy would leave `spare_bytes` free.
// FailedPrecondition: the store is kept.
absl::Status DiscardFullStore(const DataDir& data, const ClusterOptions& options, uint8_t partition,
                              uint64_t spare_bytes);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_DISCARD_H_
