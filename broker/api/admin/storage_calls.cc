#include <algorithm>
#include <string>
#include <vector>

#include "broker/api/admin/storage_door.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/core/erasure/backlog.h"
#include "broker/storage/compaction_record.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

absl::Status NoStorageFiles() {
  return absl::FailedPreconditionError(
      "this broker has no files to compact: it stores its data in memory, or is in read-only inspection mode");
}

template <class Response>
absl::Status DescribeCompaction(Api& api, const StoreReader& store, Response* response) {
  const Keys keys(api.context.partition);
  ASSIGN_OR_RETURN(const records::CompactionRecord record, ReadCompactionRecord(store, keys));
  v1::PartitionCompaction& partition = *response->add_partitions();
  partition.set_partition(keys.partition());
  partition.set_compaction_id(record.id());
  if (record.id() != 0) SetTimestamp(record.request_time(), partition.mutable_request_time());
  ASSIGN_OR_RETURN(const auto backlog, erasure::ReadBacklog(store, keys));
  if (backlog.queues > 0) response->add_notices("the tasks of deleted queues are still being removed");
  if (backlog.tasks > 0) {
    response->add_notices("some children of deleted tasks are still running; compact again after they have ended");
  }
  if (api.bulk_jobs.figures().running > 0) {
    response->add_notices("a bulk job is running; if it deletes tasks, compact again after it has ended");
  }
  return api.storage->AddReplicas(record, &partition);
}

void CompactStorage(Api& api, const v1::CompactStorageRequest& request, v1::CompactStorageResponse* response,
                    Call& call) {
  if (api.storage == nullptr) return call.End(NoStorageFiles());
  for (const std::string& notice : api.storage->BackupNotices(request.delete_archived_logs()))
    response->add_notices(notice);
  response->add_notices(
      "audit entries of other operations, such as a cancellation by tag, keep their identifiers until "
      "audit.retention has passed");
  const auto respond = [&api, response, &call](const Reply& reply) {
    if (!reply.status.ok()) return call.End(reply.status);
    ReadThenEnd(api, call, [&api, response](const TaskReader* reader) {
      return DescribeCompaction(api, reader->store(), response);
    });
  };
  Ask(api.context.door, api.context.tickets, compaction::StartCommand{{}, request.delete_archived_logs()},
      kSmallCommandBytes, respond, call.Patience());
}

bool IsCompacted(const v1::GetStorageStatusResponse& status) {
  for (const v1::PartitionCompaction& partition : status.partitions()) {
    for (const v1::ReplicaCompaction& replica : partition.replicas()) {
      if (replica.state() != v1::ReplicaCompaction::STATE_DONE) return false;
    }
  }
  return true;
}

void GetStorageStatus(Api& api, const v1::GetStorageStatusRequest&, v1::GetStorageStatusResponse* response,
                      Call& call) {
  if (api.storage == nullptr) return call.End(NoStorageFiles());
  ReadThenEnd(api, call, [&api, response](const TaskReader* reader) -> absl::Status {
    RETURN_IF_ERROR(DescribeCompaction(api, reader->store(), response));
    response->set_done(IsCompacted(*response));
    return absl::OkStatus();
  });
}

template <class Request, class Response>
absl::Status MergeCompactions(const Request&, const PartAnswers& answers, const ApiLimits&, Response* response) {
  RETURN_IF_ERROR(AllAnswered(answers));
  for (const PartAnswer& answer : answers) {
    const Response& part = ResponseOf<Response>(answer);
    response->mutable_partitions()->MergeFrom(part.partitions());
    for (const std::string& notice : part.notices()) {
      if (std::count(response->notices().begin(), response->notices().end(), notice) == 0)
        response->add_notices(notice);
    }
  }
  if constexpr (requires { response->done(); }) response->set_done(IsCompacted(*response));
  return absl::OkStatus();
}

template <class Request, class Response>
Method OfStorage(bool changes, void (*run)(Api&, const Request&, Response*, Call&)) {
  return Unary<Request, Response>(changes, Right::kAdminister, scope::Broker(),
                                  route::FanOut<MergeCompactions<Request, Response>>(), run);
}

}  // namespace

std::vector<Method> StorageMethods() {
  return {OfStorage(kChanges, CompactStorage), OfStorage(kAsks, GetStorageStatus)};
}

}  // namespace penstock::broker
