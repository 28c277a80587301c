#include "broker/core/erasure/eraser.h"

#include <utility>

#include "broker/core/erasure/celery.h"
#include "broker/core/erasure/relations.h"
#include "broker/core/flows/pending_cleanup.h"
#include "broker/core/state/checkpoint.h"
#include "common/status.h"

namespace penstock::broker::erasure {
namespace {

// Between the walks that look whether pending tasks have ended.
constexpr Span kFirstWalkDelay = kSecond / 4;
constexpr Span kMaxWalkDelay = 8 * kSecond;
// A bulk deletion can leave very many Celery tasks, and their workers may be down for long.
constexpr Span kMaxCeleryWalkDelay = 10 * kMinute;

}  // namespace

absl::Status Eraser::Restore() {
  RETURN_IF_ERROR(sweep_.Restore());
  return ScanEach(context_.commit, Family::kIndex, context_.keys.First('Z'), context_.keys.Past('Z'),
                  [this](std::string_view key, std::string_view value) -> absl::Status {
                    ASSIGN_OR_RETURN(const auto scope, OpenRecord<records::ErasureRecord>(key, value));
                    Postpone(TaskId(Decoder(key.substr(2)).Big64()), scope, 0);
                    return absl::OkStatus();
                  });
}

void Eraser::Add(const EraseCommand& command) {
  const auto postpone = [this](const TreeWalk& walk) { Postpone(walk.root(), walk.scope(), kFirstWalkDelay); };
  requests_.push_back(std::make_unique<Request>(env_, remover_, command, postpone));
}

void Eraser::Apply(const DeleteTaskCommand& command) {
  const TaskId id = command.task;
  if (absl::Status cleanup = flows::CheckNoPendingCleanup(env_, id); !cleanup.ok()) {
    context_.effects.replies.push_back({command.ticket, std::move(cleanup), EraseReply::Refusal(Notice::kCleanup)});
    return;
  }
  absl::Status status = DeleteAlone(id);
  if (status.ok()) context_.effects.needs_sync = true;
  context_.ReplyTo(command.ticket, std::move(status));
}

absl::Status Eraser::DeleteAlone(TaskId id) {
  ASSIGN_OR_RETURN(const flows::StoredTask task, env_.lifecycle.LoadUnfinished(id));
  if (IsWaitingCeleryTask(env_, id)) {
    RETURN_IF_ERROR(CancelCeleryTask(env_, id));
    records::ErasureRecord scope;
    scope.set_queue_id(task.lane.queue.value());
    scope.set_keep_undelivered_events(true);
    EraseRelated(id, scope);
    return absl::OkStatus();
  }
  ASSIGN_OR_RETURN(const bool awaits_celery, task.record ? AwaitsCeleryWorker(env_, id, *task.record) : false);
  return awaits_celery ? absl::OkStatus() : env_.lifecycle.Delete(id);
}

void Eraser::Postpone(TaskId root, const records::ErasureRecord& scope, Span delay) {
  postponed_.emplace(context_.now.wall + delay, Postponed{root, scope, delay});
}

void Eraser::EraseRelated(TaskId owner, const records::ErasureRecord& scope) {
  const std::string key = context_.keys.Erasure(owner);
  // An earlier deletion continues with its own permissions.
  if (context_.commit.Get(Family::kIndex, key).ok()) return;
  context_.Put(Family::kIndex, key, scope);
  Postpone(owner, scope, 0);
}

void Eraser::Tick() {
  FlushRelations(context_);
  AdvanceRequests();
  remover_.EndStep();
  // The sweep adds walks, so it waits for them.
  if (!AdvanceWalks()) AdvanceSweep();
  remover_.EndStep();
}

void Eraser::AdvanceRequests() {
  // The first request always progresses. A large one then goes to the back, so that it delays no others.
  for (size_t left = requests_.size(); left > 0 && !remover_.exhausted(); --left) {
    std::unique_ptr<Request> request = std::move(requests_.front());
    requests_.pop_front();
    if (!request->Advance()) requests_.push_back(std::move(request));
  }
}

bool Eraser::AdvanceWalks() {
  bool any = false;
  while (!remover_.exhausted()) {
    if (!walk_) {
      if (postponed_.empty() || postponed_.begin()->first > context_.now.wall) break;
      Postponed next = std::move(postponed_.extract(postponed_.begin()).mapped());
      walk_delay_ = next.delay;
      walk_.emplace(env_, remover_, next.root, std::move(next.scope), /*dry_run=*/false);
      walk_->Resume();
    }
    any = true;
    EraseReply unused;
    const absl::Status status = walk_->Advance(&unused);
    if (absl::IsAborted(status)) break;
    if (!status.ok()) context_.Unreadable(status, "a task related to the deleted task " + walk_->root().ToString());
    const Span max_delay = walk_->awaits_celery() ? kMaxCeleryWalkDelay : kMaxWalkDelay;
    if (!walk_->complete())
      Postpone(walk_->root(), walk_->scope(), std::clamp(2 * walk_delay_, kFirstWalkDelay, max_delay));
    walk_.reset();
  }
  return any;
}

void Eraser::AdvanceSweep() {
  // The janitor goes first, so that the workflows of the queue have cancelled their children.
  const bool janitor_done = !context_.queue_deleted && context_.state.purged_lanes().empty();
  if (!sweep_.active() || sweep_due_ > context_.now.wall || !janitor_done) return;
  const absl::Status status = sweep_.Advance();
  if (status.ok()) return;
  context_.Unreadable(status, "the data of a deleted queue");
  sweep_due_ = context_.now.wall + kMinute;
}

}  // namespace penstock::broker::erasure
