#include "broker/core/uids/retention.h"

#include <algorithm>
#include <optional>

#include "broker/core/erasure/relations.h"
#include "broker/core/state/core_context.h"
#include "common/status.h"
#include "penstock/internal/v1/uids.pb.h"

namespace penstock::broker::uids {
namespace {

// NotFound: the record is not needed.
absl::StatusOr<Time> NextUidCheck(CoreContext& context, Lifecycle& lifecycle, const std::string& key) {
  ASSIGN_OR_RETURN(const auto record, GetRecord<records::UidRecord>(context.commit, Family::kIndex, key));
  const Time now = context.now.wall;
  if (record.keep_until() > now) return Time{record.keep_until()};
  if (record.task_id() == 0) return absl::NotFoundError("the row was never enqueued");
  ASSIGN_OR_RETURN(const std::optional<Time> until,
                   erasure::RetainedUntil(context, lifecycle, TaskId(record.task_id()), now + kEnqueuedRetention));
  if (!until) return absl::NotFoundError("the task is gone");
  return *until;
}

}  // namespace

void ExpireUid(CoreContext& context, Lifecycle& lifecycle, const std::string& key) {
  const absl::StatusOr<Time> next = NextUidCheck(context, lifecycle, key);
  if (absl::IsNotFound(next.status())) return context.commit.Delete(Family::kIndex, key);
  if (!next.ok()) context.Unreadable(next.status(), "the record of a uid");
  const Time now = context.now.wall;
  context.forgotten[BucketOf(std::max(next.value_or(now + kEnqueuedRetention), now + 1))].push_back(key);
}

}  // namespace penstock::broker::uids
