#include "broker/core/erasure/celery.h"

#include <string>
#include <vector>

#include "broker/core/lookup/key_index.h"
#include "broker/storage/records.h"
#include "common/status.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::erasure {
namespace {

constexpr char kCeleryCancelReason[] = "deleted; kept until a Celery worker has recorded the revocation";
// As in penstock/celery/_cancellation.py.
constexpr char kCeleryNoticeKeyPrefix[] = "celery.cancellation/";

// The two forms that penstock.celery writes. Only a message with a Celery ID has a tag.
bool IsCeleryTask(const v1::TaskSpec& spec) {
  return !spec.tags().empty() &&
         (spec.headers().contains("celery") || spec.content_type() == "application/x-celery-message");
}

}  // namespace

bool IsWaitingCeleryTask(flows::Env& env, TaskId id) {
  const auto task = env.lifecycle.Load(id);  // the deletion reports an error
  if (!task.ok() || task->block == nullptr || env.context.state.FindLease(id) != nullptr) return false;
  v1::TaskSpec spec;
  return ParseRecord(task->spec(), &spec).ok() && IsCeleryTask(spec) && env.lifecycle.Unfinished(id);
}

absl::Status CancelCeleryTask(flows::Env& env, TaskId id) { return env.cancel(id, kCeleryCancelReason); }

absl::StatusOr<bool> AwaitsCeleryWorker(flows::Env& env, TaskId id, const records::TaskRecord& record) {
  if (static_cast<State>(record.state()) != State::kCancelled || record.cancel_reason() != kCeleryCancelReason) {
    return false;
  }
  const std::string key = kCeleryNoticeKeyPrefix + id.ToString();
  ASSIGN_OR_RETURN(const std::vector<TaskId> notices,
                   lookup::TasksWithKey(env.context, QueueId(record.queue_id()), key, /*limit=*/1));
  return notices.empty() || env.lifecycle.Unfinished(notices.front());
}

}  // namespace penstock::broker::erasure
