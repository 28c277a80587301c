#include "tests/simulation/mixed/deployer.h"

#include <utility>
#include <vector>

#include "broker/api/bulk/bulk_calls.h"
#include "broker/engine/door.h"
#include "fmt/format.h"
#include "tests/simulation/sim_bulk.h"

namespace penstock::broker::mixed {

void Deployer::Tick() {
  if (context_.world.quiet()) return;
  SimRandom& random = context_.random;
  context_.After(random.About(kSecond), [this] { Tick(); });
  if (random.OneIn(5)) {
    context_.release = DrawRelease();
    return;
  }
  std::vector<TaskId> candidates;
  for (const auto& [id, task] : census_.tasks) {
    if (task.record.has_journal() || !task.record.release().empty()) candidates.push_back(id);
  }
  if (candidates.empty()) return;
  const TaskId id = random.Pick(random.OneIn(4) && !context_.recent_tasks.empty() ? context_.recent_tasks : candidates);
  const CensusTask* task = census_.Find(id);
  const std::string target = random.OneIn(2) ? context_.release : DrawRelease();
  if (task == nullptr || task->record.release().empty() || context_.ledger.pins.bulk_move_running() ||
      random.OneIn(2)) {
    return Move(id, target, /*redrive=*/task != nullptr && task->state == State::kDead && random.OneIn(2));
  }
  v1::StartBulkJobRequest request;
  request.set_request_id(fmt::format("move-{}", context_.world.NextNumber()));
  v1::BulkJobSpec& spec = *request.mutable_spec();
  spec.set_action(v1::BULK_ACTION_SET_RELEASE);
  spec.set_target_release(target);
  spec.mutable_filter()->set_queue(task->queue);
  spec.mutable_filter()->set_release(task->record.release());
  if (random.OneIn(2)) spec.set_rate(1);
  context_.ledger.pins.BulkMoveSent(task->queue, task->record.release(), target, context_.now());
  StartBulkMove(request);
}

// Releases recur, as after a rollback.
std::string Deployer::DrawRelease() {
  return context_.random.OneIn(10) ? "" : fmt::format("v{}", context_.random.Between(1, 4));
}

void Deployer::Move(TaskId task, const std::string& release, bool redrive) {
  const Pins::ChangeRef move = context_.ledger.pins.MoveSent(task, release, context_.now());
  context_.Call(SetReleaseCommand{Ticket(), task, release, {}, redrive}, [this, task, move](const Reply& reply) {
    if (PhaseOf(reply.status) == histcheck::Phase::kUnknown) return;
    context_.ledger.pins.MoveAnswered(task, move, reply.status.ok(), context_.now());
    if (reply.status.ok()) context_.Count("workflow moved");
  });
}

void Deployer::StartBulkMove(const v1::StartBulkJobRequest& request) {
  const auto start = [this, request](SimBulk& bulk, BulkCore::Done done) {
    const Time now = ToMicros(context_.world.broker().clock().ReadPartition().wall);
    bulk.Start(ToOrder(request, ApiLimits(), now).value(), std::move(done));
  };
  context_.world.CallEdge<v1::BulkJob>(start, 3 * kSecond, [this, request](const absl::StatusOr<v1::BulkJob>& job) {
    if (job.ok()) return FollowBulkMove(job->job_id());
    if (absl::IsNotFound(job.status())) return EndBulkMove(job);  // the queue was deleted
    context_.After(200 * kMilli, [this, request] { StartBulkMove(request); });
  });
}

void Deployer::FollowBulkMove(const std::string& job_id) {
  const auto get = [job_id](SimBulk& bulk, const BulkCore::Done& done) { done(bulk.core().Get(job_id)); };
  context_.world.CallEdge<v1::BulkJob>(get, 3 * kSecond, [this, job_id](const absl::StatusOr<v1::BulkJob>& job) {
    if (job.ok() && job->state() != v1::BULK_JOB_STATE_RUNNING) return EndBulkMove(job);
    context_.After(300 * kMilli, [this, job_id] { FollowBulkMove(job_id); });
  });
}

void Deployer::EndBulkMove(const absl::StatusOr<v1::BulkJob>& job) {
  const bool completed = job.ok() && job->state() == v1::BULK_JOB_STATE_DONE;
  context_.ledger.pins.BulkMoveEnded(completed, context_.now());
  if (completed && job->changed() > 0) context_.Count("workflows moved in bulk");
}

}  // namespace penstock::broker::mixed
