#include "broker/api/uids/reject_rows.h"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/uids/partition_calls.h"
#include "broker/api/uids/uid.h"
#include "common/names.h"
#include "common/status.h"
#include "penstock/v1/source_service.pb.h"

namespace penstock::broker::uids {
namespace {

constexpr size_t kRejectedRowsMax = 1'000;
constexpr size_t kUidBytesMax = 64;

using UpdatesByPartition = std::map<uint8_t, records::UpdateUidsRequest>;

// A rejection goes to the partition of the row's queue, so that the corrected row replaces it.
absl::StatusOr<UpdatesByPartition> ToUidUpdates(const v1::RejectRowsRequest& request, const ApiLimits& limits) {
  if (request.rows().empty()) return BadField(FieldPath("rows"), "is required");
  RETURN_IF_ERROR(CheckCount(FieldPath("rows"), static_cast<size_t>(request.rows_size()), kRejectedRowsMax));
  UpdatesByPartition updates;
  for (int i = 0; i < request.rows_size(); ++i) {
    const v1::RejectRowsRequest::Row& row = request.rows(i);
    const FieldPath at("rows", i);
    RETURN_IF_ERROR(CheckSize(FieldPath(at, "uid"), row.uid(), 1, kUidBytesMax));
    if (row.reason().empty()) return BadField(FieldPath(at, "reason"), "is required");
    const std::string uid = ParseUid(row.uid());
    if (uid.empty()) continue;
    const bool has_queue = ProblemOfName(row.queue()).empty();
    const uint8_t partition = has_queue ? limits.placement.Of(row.queue()) : uint8_t{0};
    records::UpdateUidsRequest& update = updates[partition];
    update.set_partition(partition);
    records::UpdateUidsRequest::Change& change = *update.add_changes();
    change.set_uid(uid);
    change.mutable_rejection()->set_reason(std::string(CutEnd(row.reason(), limits.text)));
    if (has_queue) change.mutable_rejection()->set_queue(row.queue());
  }
  return updates;
}

void RejectRows(Api& api, const v1::RejectRowsRequest& request, v1::RejectRowsResponse* /*response*/, Call& call) {
  const absl::StatusOr<UpdatesByPartition> updates = ToUidUpdates(request, api.context.limits);
  if (!updates.ok() || updates->empty()) return call.End(updates.status());
  const auto calls = std::make_shared<PartitionCalls>(api, PartitionCalls::Completion::kAll, call.Patience());
  for (const auto& [partition, update] : *updates) calls->Add(update);
  calls->Start([&call](const auto& stored) { call.End(stored.status()); });
}

}  // namespace

Method RejectRowsMethod() {
  return Unaudited(Unary(kChanges, Right::kEnqueue, scope::AnyQueueUnfiltered(), route::AnyPartition(), RejectRows));
}

}  // namespace penstock::broker::uids
