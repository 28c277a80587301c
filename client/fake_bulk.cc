#include "client/fake_bulk.h"

#include <algorithm>

#include "client/bulk_guard.h"
#include "common/clock.h"
#include "common/status.h"
#include "common/status_details.h"

namespace penstock {
namespace {

std::vector<TaskState> StatesOf(BulkAction action) {
  if (action == BulkAction::kCancel) {
    return {TaskState::kScheduled, TaskState::kAvailable, TaskState::kRunning, TaskState::kRetryable};
  }
  if (action == BulkAction::kRetry) return {TaskState::kScheduled, TaskState::kRetryable, TaskState::kDead};
  if (action == BulkAction::kRerun) return {TaskState::kCompleted, TaskState::kCancelled, TaskState::kDead};
  return {TaskState::kScheduled, TaskState::kAvailable, TaskState::kRetryable, TaskState::kDead, TaskState::kCancelled};
}

}  // namespace

absl::StatusOr<BulkJobInfo> FakeBulk::Start(BulkJobSpec spec, const std::string& request_id) {
  if (spec.action == BulkAction::kMove || !spec.target_queue.empty()) {
    return absl::UnimplementedError("FakeClient cannot move tasks; use TestBroker");
  }
  if (spec.action == BulkAction::kSetRelease || spec.target_release) {
    return absl::UnimplementedError("FakeClient has no releases; use TestBroker");
  }
  RETURN_IF_ERROR(CheckBulkScope(spec));
  std::vector<TaskState> valid = StatesOf(spec.action);
  if (spec.filter.states.empty()) spec.filter.states = valid;
  if (spec.action == BulkAction::kDelete) valid.push_back(TaskState::kCompleted);
  for (TaskState state : spec.filter.states) {
    if (std::find(valid.begin(), valid.end(), state) == valid.end()) {
      return absl::FailedPreconditionError(std::string("the action does not apply to tasks that are ") +
                                           ToString(state));
    }
  }
  if (!spec.reason.empty() && spec.action != BulkAction::kCancel) {
    return InvalidField("spec.reason", "applies only when cancelling tasks; omit it");
  }
  if (!request_id.empty()) {
    MutexLock lock(mu_);
    if (const auto known = requests_.find(request_id); known != requests_.end()) return known->second;
  }
  ASSIGN_OR_RETURN(std::vector<TaskId> tasks, find_(spec.filter));
  if (spec.limit > 0 && tasks.size() > spec.limit) tasks.resize(spec.limit);
  BulkJobInfo job;
  job.state = BulkJobState::kDone;
  job.create_time = WallNow();
  job.end_time = job.create_time;
  job.seen = job.matched = tasks.size();
  if (!spec.dry_run) {
    for (TaskId task : tasks) ++(change_(spec, task).ok() ? job.changed : job.skipped);
  }
  job.spec = std::move(spec);
  MutexLock lock(mu_);
  job.id = "b" + std::to_string(jobs_.size() + 1);
  if (!request_id.empty()) requests_[request_id] = job;
  return jobs_.emplace_back(std::move(job));
}

absl::StatusOr<BulkJobInfo> FakeBulk::Get(const std::string& id) {
  MutexLock lock(mu_);
  for (const BulkJobInfo& job : jobs_) {
    if (job.id == id) return job;
  }
  return absl::NotFoundError("bulk job " + id + " not found");
}

absl::StatusOr<std::vector<BulkJobInfo>> FakeBulk::List() {
  MutexLock lock(mu_);
  return std::vector<BulkJobInfo>(jobs_.rbegin(), jobs_.rend());
}

absl::StatusOr<BulkJobInfo> FakeBulk::Stop(const std::string& id) {
  ASSIGN_OR_RETURN(const BulkJobInfo job, Get(id));
  return absl::FailedPreconditionError("bulk job " + job.id + " has already finished");
}

}  // namespace penstock
