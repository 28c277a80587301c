// The methods of BulkCore for BULK_ACTION_MOVE.

#include <algorithm>
#include <utility>
#include <variant>

#include "broker/api/bulk/bulk_core.h"
#include "broker/api/ticket_table.h"
#include "fmt/format.h"

namespace penstock::broker {

absl::Status BulkCore::CheckSoleMove(const BulkOrder& order) const {
  if (order.spec.action() != v1::BULK_ACTION_MOVE || order.spec.dry_run()) return absl::OkStatus();
  const std::string& queue = order.spec.filter().queue();
  for (const auto& [id, job] : jobs_) {
    if (!job->moves() || job->over() || job->view.spec().filter().queue() != queue) continue;
    return absl::FailedPreconditionError(
        fmt::format("bulk job {} is already moving the tasks of queue {}; wait for it, or stop it", id, queue));
  }
  return absl::OkStatus();
}

void BulkCore::PrepareMove(const Job& job, bool target, BulkEffects* effects) {
  QueueCommand get;
  get.verb = QueueVerb::kGet;
  get.queue = target ? job->view.spec().target_queue() : job->view.spec().filter().queue();
  const auto on_reply = [this, job, target](const Now& now, const Reply& reply, BulkEffects* more) {
    if (!reply.status.ok()) {
      OnStarted(now, job, reply.status, more);
    } else if (target) {
      PrepareMove(job, /*target=*/false, more);
    } else {
      const QueueCounters& counters = std::get<QueueReply>(reply.value).queue.counters;
      job->view.set_initial_backlog(counters.scheduled + counters.available + counters.retryable);
      Put(job, &BulkCore::OnStarted, more);
    }
    return !reply.status.ok();
  };
  effects->posts.push_back({std::move(get), kSmallCommandBytes, on_reply});
}

void BulkCore::PostMove(const Job& job, const std::vector<TaskId>& batch, BulkEffects* effects) {
  MoveTaskCommand command{{}, batch.front(), job->view.spec().filter().queue(), job->view.spec().target_queue()};
  if (job->grant) {
    command.authorize = [grant = *job->grant](std::string_view target) { return grant.Check(Right::kSubmit, target); };
  }
  // A walk does not list the tasks of a key in delivery order.
  command.in_key_order = job->MovesWholeKeys();
  command.following.assign(batch.begin() + 1, batch.end());
  const auto on_moved = [this, job](TaskId task, const MoveReply& moved) {
    if (moved.skipped != Obsolete::kNo) return OnObsolete(job, task, moved.skipped);
    if (moved.task != task) {
      if (std::erase(job->pending, moved.task) == 0) job->view.set_matched(job->view.matched() + 1);
      job->pending.push_front(task);
    }
    return OnChanged(job, task, absl::OkStatus());
  };
  const auto on_reply = [this, job, batch, on_moved](const Now&, const Reply& reply, BulkEffects*) {
    const auto* moved = std::get_if<MoveReply>(&reply.value);
    ReturnUntried(job, batch, moved == nullptr ? 1 : 1 + moved->following.size());
    if (moved == nullptr) return OnChanged(job, batch.front(), reply.status);
    on_moved(batch.front(), *moved);
    for (size_t i = 0; i < moved->following.size(); ++i) on_moved(batch[i + 1], moved->following[i]);
    return true;
  };
  effects->posts.push_back({std::move(command), kSmallCommandBytes, on_reply});
}

}  // namespace penstock::broker
