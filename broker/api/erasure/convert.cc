#include "broker/api/erasure/convert.h"

#include "absl/algorithm/container.h"

namespace penstock::broker::erasure {

bool Erases(const v1::BulkJobSpec& spec) {
  return spec.action() == v1::BULK_ACTION_DELETE &&
         absl::c_linear_search(spec.filter().states(), v1::TASK_STATE_COMPLETED);
}

std::vector<std::string> DeletableQueues(const std::optional<Grant>& grant) {
  if (!grant) return {std::string(kAllQueues)};
  std::vector<std::string> patterns;
  for (const AccessRule& rule : *grant->rules) {
    if (rule.rights.Has(Right::kOperate)) patterns.insert(patterns.end(), rule.queues.begin(), rule.queues.end());
  }
  return patterns;
}

void AddRelated(const EraseReply& reply, v1::RelatedTasks* out) {
  out->set_deleted(out->deleted() + reply.related);
  out->set_pending(out->pending() + reply.pending);
  out->set_kept(out->kept() + reply.kept);
}

std::string WarningOf(Notice notice) {
  switch (notice) {
    case Notice::kPending:
      return "some children or events are running or cleaning up; the broker deletes them when they end";
    case Notice::kRunning:
      return "running tasks are not deleted; cancel them or wait for them, then delete again";
    case Notice::kForbidden:
      return "some tasks stay, because they, their children or their events are in queues for which you lack the "
             "operate permission; ask an operator of those queues to delete them";
    case Notice::kCleanup:
      return "some workflows and cleanup tasks stay, because their cleanup has not run or has failed; use `penstock "
             "workflow cancel`, wait until they have ended, and delete again";
    case Notice::kAwaitsCelery:
      return "waiting Celery tasks are cancelled, and deleted once a worker has told their callers; to erase one "
             "without a worker, delete it again by its ID";
    case Notice::kEventsDeleted:
      return "the deletion includes events that have not been delivered, so their consumer does not receive them";
    case Notice::kEventsKept:
      return "undelivered events stay, with the task's identifiers and error; to erase them, delete them in the event "
             "queue";
    case Notice::kParentRetained:
      return "a parent workflow may hold a copy of its child's payload, result or error; to erase that, delete the "
             "parent too";
    case Notice::kUnknownChildren:
      return "some children of a workflow from before the broker's upgrade cannot be found; delete them by "
             "queue, type and time";
    case Notice::kCacheInvalidated:
      return "the queue's entire result cache was invalidated, because a deleted task is from before the broker's "
             "upgrade";
  }
  return "";
}

}  // namespace penstock::broker::erasure
