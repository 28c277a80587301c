#include "broker/cluster/discard.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "broker/cluster/addresses.h"
#include "broker/cluster/channels.h"
#include "broker/cluster/cluster_folder.h"
#include "broker/cluster/lineage.h"
#include "broker/cluster/log_files.h"
#include "broker/cluster/pipe.h"
#include "common/grpc/grpc_time.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "penstock/internal/v1/link.grpc.pb.h"

namespace penstock::broker {
namespace {

// An approval takes two heartbeats.
constexpr absl::Duration kDiscardTimeout = absl::Seconds(3);

}  // namespace

bool LeaderHasLog(const ClusterRecord& record, const EntryLog& log, const ClusterRecord& noted) {
  const CommitId last = log.last();
  return record.epoch >= noted.epoch &&
         HistoryContains(record, PositionOf(noted.acknowledged.value_or(noted.last), noted.epoch_starts)) &&
         HistoryContains(record, PositionOf(last, EpochStartsOf(log, last.sequence, noted.epoch_starts, 1)));
}

BrokerId BrokerIdOf(const DataDir& data, const ClusterOptions& options) {
  // With the name in it, a machine that was cloned with its data folder is another broker.
  return BrokerId(NameHash(data.instance() + BrokerName(options)));
}

absl::StatusOr<ClusterRecord> AskToDiscard(const std::shared_ptr<grpc::Channel>& leader, uint8_t partition,
                                           const wire::DiscardRequest& request, grpc::ClientContext* context) {
  context->AddMetadata(kPartitionKey, std::to_string(partition));
  context->set_deadline(GrpcDeadline(kDiscardTimeout));
  wire::DiscardResponse response;
  const grpc::Status status = wire::Link::NewStub(leader)->ApproveDiscard(context, request, &response);
  if (status.error_code() == grpc::StatusCode::FAILED_PRECONDITION) {
    return absl::FailedPreconditionError(status.error_message());
  }
  if (!status.ok()) return absl::UnavailableError("the leader is unreachable, or runs an older version");
  const std::optional<ClusterRecord> record = DecodeRecord(response.record());
  if (!record) return absl::UnavailableError("the leader's response is malformed");
  return *record;
}

absl::Status DiscardFullStore(const DataDir& data, const ClusterOptions& options, uint8_t partition,
                              uint64_t spare_bytes) {
  const ClusterFolder folder(data);
  ASSIGN_OR_RETURN(const bool is_replaced, folder.HasCompleteCopy());
  if (is_replaced) return absl::FailedPreconditionError("the store is being replaced already");
  ASSIGN_OR_RETURN(const ClusterRecord noted, folder.ReadRecord());
  ASSIGN_OR_RETURN(const DiskSpace space, GetDiskSpace(data.path()));
  const uint64_t room = space.free + folder.DiscardableBytes();
  wire::DiscardRequest request;
  request.set_cluster(noted.cluster);
  request.set_broker(BrokerIdOf(data, options).value());
  request.set_room_bytes(room - std::min(room, spare_bytes));
  const auto credentials = ClusterCredentials(options.tls);
  // A broker that hangs delays the brokers after it.
  std::vector<BrokerCard> brokers = noted.brokers;
  std::ranges::stable_partition(brokers, [&](const BrokerCard& card) { return card.id == noted.leader; });
  for (const BrokerCard& card : brokers) {
    if (card.id.value() == request.broker()) continue;
    grpc::ClientContext context;
    const auto record =
        AskToDiscard(ClusterChannel(card.address, credentials, kLinkPing), partition, request, &context);
    if (absl::IsUnavailable(record.status())) continue;
    RETURN_IF_ERROR(record.status());
    ASSIGN_OR_RETURN(const auto log, LogFiles::OpenReadOnly({.folder = folder.log_path()}));
    if (LeaderHasLog(*record, *log, noted)) return folder.DiscardStore();
    return absl::FailedPreconditionError("this broker may have commits that the leader lacks");
  }
  return absl::FailedPreconditionError("no leader has responded");
}

}  // namespace penstock::broker
